#include "textflag.h"

// EACH_LINE asks for every line of the n bytes at p; of nil for none, as what is not mapped costs a walk of the page tables.
#define EACH_LINE(ask) \
	MOVD p+0(FP), R0 \
	CBZ  R0, done \
	MOVD n+8(FP), R1 \
	ADD  R0, R1 \
	AND  $-64, R0 \
next: \
	PRFM (R0), ask \
	ADD  $64, R0 \
	CMP  R1, R0 \
	BLO  next \
done: \
	RET

// func span(p unsafe.Pointer, n uintptr)
TEXT ·span(SB), NOSPLIT, $0-16
	EACH_LINE(PSTL1KEEP)

// func toRead(p unsafe.Pointer, n uintptr)
TEXT ·toRead(SB), NOSPLIT, $0-16
	EACH_LINE(PLDL1KEEP)
