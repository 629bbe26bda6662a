#include "textflag.h"

// func span(p unsafe.Pointer, n uintptr)
TEXT ·span(SB), NOSPLIT, $0-16
	MOVD p+0(FP), R0
	CBZ  R0, done // to ask for what is not mapped costs a walk of the page tables
	MOVD n+8(FP), R1
	ADD  R0, R1
	AND  $-64, R0

next:
	PRFM (R0), PSTL1KEEP
	ADD  $64, R0
	CMP  R1, R0
	BLO  next

done:
	RET

// func toRead(p unsafe.Pointer, n uintptr)
TEXT ·toRead(SB), NOSPLIT, $0-16
	MOVD p+0(FP), R0
	CBZ  R0, done // to ask for what is not mapped costs a walk of the page tables
	MOVD n+8(FP), R1
	ADD  R0, R1
	AND  $-64, R0

next:
	PRFM (R0), PLDL1KEEP
	ADD  $64, R0
	CMP  R1, R0
	BLO  next

done:
	RET
