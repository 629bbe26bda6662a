#include "textflag.h"

// func span(p unsafe.Pointer, n uintptr)
TEXT ·span(SB), NOSPLIT, $0-16
	MOVQ  p+0(FP), AX
	TESTQ AX, AX
	JZ    done // to ask for what is not mapped costs a walk of the page tables
	MOVQ  n+8(FP), BX
	ADDQ  AX, BX
	ANDQ  $-64, AX

next:
	PREFETCHT0 (AX)
	ADDQ       $64, AX
	CMPQ       AX, BX
	JCS        next

done:
	RET

// func behind(p unsafe.Pointer)
TEXT ·behind(SB), NOSPLIT, $0-8
	MOVQ       p+0(FP), AX
	MOVQ       (AX), AX
	PREFETCHT0 (AX)
	PREFETCHT0 63(AX)
	RET
