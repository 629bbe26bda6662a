#include "textflag.h"

// PREFETCHW (AX), which the assembler does not know.
#define PREFETCHW_AX BYTE $0x0f; BYTE $0x0d; BYTE $0x08

// func span(p unsafe.Pointer, n uintptr)
TEXT ·span(SB), NOSPLIT, $0-16
	MOVQ  p+0(FP), AX
	TESTQ AX, AX
	JZ    done // to ask for what is not mapped costs a walk of the page tables
	MOVQ  n+8(FP), BX
	ADDQ  AX, BX
	ANDQ  $-64, AX

next:
	PREFETCHW_AX
	ADDQ       $64, AX
	CMPQ       AX, BX
	JCS        next

done:
	RET

// func toRead(p unsafe.Pointer, n uintptr)
TEXT ·toRead(SB), NOSPLIT, $0-16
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
