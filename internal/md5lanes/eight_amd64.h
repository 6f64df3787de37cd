// This file has the parts that the AVX-512 and AVX2 implementations share. Each defines its own STEP.
// Each of the eight words of a register belongs to one stream. Y0 to Y3 hold the state, and Y4 to Y7 the
// state before the block.

// STREAMS loads the eight pointers at AX. SI is the offset in each stream.
#define STREAMS \
	MOVQ 0(AX), R8; \
	MOVQ 8(AX), R9; \
	MOVQ 16(AX), R10; \
	MOVQ 24(AX), R11; \
	MOVQ 32(AX), R12; \
	MOVQ 40(AX), R13; \
	MOVQ 48(AX), BX; \
	MOVQ 56(AX), DX; \
	XORQ SI, SI

#define LOAD_STATE \
	VMOVDQU 0(AX), Y0; \
	VMOVDQU 32(AX), Y1; \
	VMOVDQU 64(AX), Y2; \
	VMOVDQU 96(AX), Y3

#define STORE_STATE \
	VMOVDQU Y0, 0(AX); \
	VMOVDQU Y1, 32(AX); \
	VMOVDQU Y2, 64(AX); \
	VMOVDQU Y3, 96(AX)

#define BEGIN_BLOCK \
	VMOVDQA Y0, Y4; \
	VMOVDQA Y1, Y5; \
	VMOVDQA Y2, Y6; \
	VMOVDQA Y3, Y7

#define END_BLOCK \
	VPADDD Y4, Y0, Y0; \
	VPADDD Y5, Y1, Y1; \
	VPADDD Y6, Y2, Y2; \
	VPADDD Y7, Y3, Y3; \
	ADDQ $64, SI

// WORDS loads the four words at off of each stream's block into w0 to w3.
#define WORDS(off, w0, w1, w2, w3) \
	VMOVDQU off(R8)(SI*1), X8; \
	VMOVDQU off(R9)(SI*1), X9; \
	VMOVDQU off(R10)(SI*1), X10; \
	VMOVDQU off(R11)(SI*1), X11; \
	VINSERTI128 $1, off(R12)(SI*1), Y8, Y8; \
	VINSERTI128 $1, off(R13)(SI*1), Y9, Y9; \
	VINSERTI128 $1, off(BX)(SI*1), Y10, Y10; \
	VINSERTI128 $1, off(DX)(SI*1), Y11, Y11; \
	VPUNPCKLDQ Y9, Y8, Y12; \
	VPUNPCKHDQ Y9, Y8, Y8; \
	VPUNPCKLDQ Y11, Y10, Y13; \
	VPUNPCKHDQ Y11, Y10, Y10; \
	VPUNPCKLQDQ Y13, Y12, w0; \
	VPUNPCKHQDQ Y13, Y12, w1; \
	VPUNPCKLQDQ Y10, Y8, w2; \
	VPUNPCKHQDQ Y10, Y8, w3

// Four steps starting at step i. Afterwards, each state word is back in its original register.
#define FOUR(f, i, s0, s1, s2, s3, w0, w1, w2, w3) \
	STEP(f, Y0, Y1, Y2, Y3, w0, i, s0); \
	STEP(f, Y3, Y0, Y1, Y2, w1, i+1, s1); \
	STEP(f, Y2, Y3, Y0, Y1, w2, i+2, s2); \
	STEP(f, Y1, Y2, Y3, Y0, w3, i+3, s3)
