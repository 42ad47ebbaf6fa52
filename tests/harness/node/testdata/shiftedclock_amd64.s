#include "textflag.h"

TEXT ·redirectClock(SB), NOSPLIT, $0-0
	MOVQ runtime·vdsoClockgettimeSym(SB), AX
	MOVQ AX, ·kernelClockGettime(SB)
	LEAQ clockGettime<>(SB), AX
	MOVQ AX, runtime·vdsoClockgettimeSym(SB)
	RET

// The runtime calls this as a C function, with the clock's id in DI and the result's address in SI.
TEXT clockGettime<>(SB), NOSPLIT|NOFRAME, $0
	PUSHQ DI
	PUSHQ SI
	PUSHQ SI // Aligns the stack.
	MOVQ  ·kernelClockGettime(SB), AX
	CALL  AX
	POPQ  SI
	POPQ  SI
	POPQ  DI
	MOVQ  ·clockShifts(SB), CX
	MOVQ  (CX)(DI*8), CX
	ADDQ  CX, (SI)
	RET
