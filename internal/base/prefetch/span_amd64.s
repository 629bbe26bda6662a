#include "textflag.h"

// PREFETCHW (AX), which the assembler does not know.
#define PREFETCHW_AX BYTE $0x0f; BYTE $0x0d; BYTE $0x08

// EACH_LINE asks for every line of the n bytes at p; of nil for none, as what is not mapped costs a walk of the page tables.
#define EACH_LINE(ask) \
	MOVQ  p+0(FP), AX \
	TESTQ AX, AX \
	JZ    done \
	MOVQ  n+8(FP), BX \
	ADDQ  AX, BX \
	ANDQ  $-64, AX \
next: \
	ask \
	ADDQ  $64, AX \
	CMPQ  AX, BX \
	JCS   next \
done: \
	RET

// func span(p unsafe.Pointer, n uintptr)
TEXT ·span(SB), NOSPLIT, $0-16
	EACH_LINE(PREFETCHW_AX)

// func toRead(p unsafe.Pointer, n uintptr)
TEXT ·toRead(SB), NOSPLIT, $0-16
	EACH_LINE(PREFETCHT0 (AX))
