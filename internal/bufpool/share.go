package bufpool

import "context"

// Writer consumes p before Write returns.
type Writer interface {
	Write(ctx context.Context, p []byte) error
}

// SharedWriter is a Writer that can retain the caller's buffer instead of copying from it.
type SharedWriter interface {
	// WriteShared is like Write. p is a part of owner. The caller must not modify p afterwards.
	WriteShared(ctx context.Context, p []byte, owner *Buf) error
}

// Share writes p, a part of b that will not be modified again, to w. It lets w retain b.
func (b *Buf) Share(ctx context.Context, w Writer, p []byte) error {
	if shared, ok := w.(SharedWriter); ok {
		return shared.WriteShared(ctx, p, b)
	}
	return w.Write(ctx, p)
}
