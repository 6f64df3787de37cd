package usage

// Look is the previous name of CheckInterval.
//
// Deprecated: Use CheckInterval.
const Look = CheckInterval

// Anew is the previous name of MaxCountAge.
//
// Deprecated: Use MaxCountAge.
const Anew = MaxCountAge
