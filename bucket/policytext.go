package bucket

import "bytes"

// PolicyWithText returns the bucket's policy document with another text. Its users and roles stay
// bound to the same unique IDs. It returns nil if the bucket has no readable policy.
func (c *Config) PolicyWithText(text string) []byte {
	if c.Policy() == nil {
		return nil
	}
	bindings, ok := bytes.CutPrefix(c.Document(PolicyDocument), EncodePolicy(c.Policy().String(), nil))
	if !ok {
		return nil
	}
	return append(EncodePolicy(text, nil), bindings...)
}
