#include "textflag.h"
#include "eight_amd64.h"

// Y16 to Y31 hold the words of the block. The code uses 256-bit registers because 512-bit registers
// lower the CPU's clock frequency.

// The four round functions as truth tables: their results for b = 0xcc, c = 0xaa and d = 0xf0.
#define F 0xb8
#define G 0xca
#define H 0x96
#define I 0x65

// STEP is a = b + ((a + f(b, c, d) + w + T[i]) <<< s) of RFC 1321.
// Only four instructions depend on b, which is computed last.
#define STEP(f, a, b, c, d, w, i, s) \
	VPADDD.BCST ((i)*4)(DI), a, a; \
	VPADDD w, a, a; \
	VMOVDQA d, Y14; \
	VPTERNLOGD $f, c, b, Y14; \
	VPADDD Y14, a, a; \
	VPROLD $s, a, a; \
	VPADDD b, a, a

// func eight(sums *[4][8]uint32, at *[8]*byte, sines *[64]uint32, n int)
TEXT ·eight(SB), NOSPLIT, $0-32
	MOVQ at+8(FP), AX
	STREAMS
	MOVQ sums+0(FP), AX
	MOVQ sines+16(FP), DI
	MOVQ n+24(FP), CX
	LOAD_STATE

loop:
	BEGIN_BLOCK
	WORDS(0, Y16, Y17, Y18, Y19)
	WORDS(16, Y20, Y21, Y22, Y23)
	WORDS(32, Y24, Y25, Y26, Y27)
	WORDS(48, Y28, Y29, Y30, Y31)

	FOUR(F, 0, 7, 12, 17, 22, Y16, Y17, Y18, Y19)
	FOUR(F, 4, 7, 12, 17, 22, Y20, Y21, Y22, Y23)
	FOUR(F, 8, 7, 12, 17, 22, Y24, Y25, Y26, Y27)
	FOUR(F, 12, 7, 12, 17, 22, Y28, Y29, Y30, Y31)

	FOUR(G, 16, 5, 9, 14, 20, Y17, Y22, Y27, Y16)
	FOUR(G, 20, 5, 9, 14, 20, Y21, Y26, Y31, Y20)
	FOUR(G, 24, 5, 9, 14, 20, Y25, Y30, Y19, Y24)
	FOUR(G, 28, 5, 9, 14, 20, Y29, Y18, Y23, Y28)

	FOUR(H, 32, 4, 11, 16, 23, Y21, Y24, Y27, Y30)
	FOUR(H, 36, 4, 11, 16, 23, Y17, Y20, Y23, Y26)
	FOUR(H, 40, 4, 11, 16, 23, Y29, Y16, Y19, Y22)
	FOUR(H, 44, 4, 11, 16, 23, Y25, Y28, Y31, Y18)

	FOUR(I, 48, 6, 10, 15, 21, Y16, Y23, Y30, Y21)
	FOUR(I, 52, 6, 10, 15, 21, Y28, Y19, Y26, Y17)
	FOUR(I, 56, 6, 10, 15, 21, Y24, Y31, Y22, Y29)
	FOUR(I, 60, 6, 10, 15, 21, Y20, Y27, Y18, Y25)

	END_BLOCK
	DECQ CX
	JNZ loop

	STORE_STATE
	VZEROUPPER
	RET
