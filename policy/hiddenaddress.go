package policy

import "strings"

// A proxy that is not trusted hides the address of its client. The key aws:SourceIp then exists,
// but its value is unknown, so every comparison with it takes the result that denies: an Allow does
// not match, and a Deny does.

const (
	sourceIPKey  = "aws:SourceIp"
	hiddenPrefix = "behind "
)

// HiddenBehind returns the value of aws:SourceIp for a client whose address a proxy hides. It is a
// string, so that it survives if the keys of a request are stored or sent to another node.
func HiddenBehind(proxy string) string { return hiddenPrefix + proxy }

// LastKnownAddress returns the client's or the proxy's address in a value of aws:SourceIp.
func LastKnownAddress(value string) string { return strings.TrimPrefix(value, hiddenPrefix) }

// hidesAddress reports whether the values of k are those of a hidden address, and records it if so.
func (q *evaluation) hidesAddress(k *key, values []string) bool {
	hidden := k.name == sourceIPKey && len(values) == 1 && strings.HasPrefix(values[0], hiddenPrefix)
	if hidden {
		q.metHidden = true
	}
	return hidden
}

// assume sets the result of the following comparisons with a hidden address. They belong to s, and
// negated is true if s inverts their result.
func (q *evaluation) assume(s *statement, negated bool) {
	statementMatches := s.deny != q.favorClient
	q.ifHidden = is(statementMatches != negated)
}
