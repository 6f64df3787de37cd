package metadata

// Heard identifies a register that has pending events.
//
// Deprecated: Use EventHint.
type Heard = EventHint
