package metadata

// Heard identifies a register that has pending events.
//
// Deprecated: Use EventHint.
type Heard = EventHint

// NewAsked is the previous name of NewRepairToken.
//
// Deprecated: Use NewRepairToken.
func NewAsked() uint64 { return NewRepairToken() }
