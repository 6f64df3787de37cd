#include "textflag.h"
#include "eight_amd64.h"

// AVX2 has only 16 registers, so the words of the block are kept on the stack. Y15 is all ones.

// SPILL stores words i to i+3 of each stream's block on the stack.
#define SPILL(i) \
	WORDS((i*4), Y9, Y11, Y12, Y13); \
	VMOVDQU Y9, (i*32)(SP); \
	VMOVDQU Y11, (i*32+32)(SP); \
	VMOVDQU Y12, (i*32+64)(SP); \
	VMOVDQU Y13, (i*32+96)(SP)

// The round functions leave their result in Y8, and use b as late as possible. The two terms of G have
// no bits in common, so G adds the term without b to a in advance.
#define F(a, b, c, d) VPXOR c, d, Y8; VPAND b, Y8, Y8; VPXOR d, Y8, Y8
#define G(a, b, c, d) VPANDN c, d, Y8; VPADDD Y8, a, a; VPAND b, d, Y8
#define H(a, b, c, d) VPXOR c, d, Y8; VPXOR b, Y8, Y8
#define I(a, b, c, d) VPXOR Y15, d, Y8; VPOR b, Y8, Y8; VPXOR c, Y8, Y8

// STEP is a = b + ((a + f(b, c, d) + word w + T[i]) <<< s) of RFC 1321.
#define STEP(f, a, b, c, d, w, i, s) \
	VPBROADCASTD ((i)*4)(DI), Y9; \
	VPADDD (w*32)(SP), Y9, Y9; \
	VPADDD Y9, a, a; \
	f(a, b, c, d); \
	VPADDD Y8, a, a; \
	VPSLLD $s, a, Y8; \
	VPSRLD $(32-s), a, a; \
	VPOR Y8, a, a; \
	VPADDD b, a, a

// func eightAVX2(sums *[4][8]uint32, at *[8]*byte, sines *[64]uint32, n int)
TEXT ·eightAVX2(SB), 0, $512-32
	MOVQ at+8(FP), AX
	STREAMS
	MOVQ sums+0(FP), AX
	MOVQ sines+16(FP), DI
	MOVQ n+24(FP), CX
	LOAD_STATE
	VPCMPEQD Y15, Y15, Y15

loop:
	BEGIN_BLOCK
	SPILL(0)
	SPILL(4)
	SPILL(8)
	SPILL(12)

	FOUR(F, 0, 7, 12, 17, 22, 0, 1, 2, 3)
	FOUR(F, 4, 7, 12, 17, 22, 4, 5, 6, 7)
	FOUR(F, 8, 7, 12, 17, 22, 8, 9, 10, 11)
	FOUR(F, 12, 7, 12, 17, 22, 12, 13, 14, 15)

	FOUR(G, 16, 5, 9, 14, 20, 1, 6, 11, 0)
	FOUR(G, 20, 5, 9, 14, 20, 5, 10, 15, 4)
	FOUR(G, 24, 5, 9, 14, 20, 9, 14, 3, 8)
	FOUR(G, 28, 5, 9, 14, 20, 13, 2, 7, 12)

	FOUR(H, 32, 4, 11, 16, 23, 5, 8, 11, 14)
	FOUR(H, 36, 4, 11, 16, 23, 1, 4, 7, 10)
	FOUR(H, 40, 4, 11, 16, 23, 13, 0, 3, 6)
	FOUR(H, 44, 4, 11, 16, 23, 9, 12, 15, 2)

	FOUR(I, 48, 6, 10, 15, 21, 0, 7, 14, 5)
	FOUR(I, 52, 6, 10, 15, 21, 12, 3, 10, 1)
	FOUR(I, 56, 6, 10, 15, 21, 8, 15, 6, 13)
	FOUR(I, 60, 6, 10, 15, 21, 4, 11, 2, 9)

	END_BLOCK
	DECQ CX
	JNZ loop

	STORE_STATE
	VZEROUPPER
	RET
