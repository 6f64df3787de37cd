package iam

// MayGuess is the previous name of AllowSignIn.
//
// Deprecated: Use AllowSignIn.
func (s *Store) MayGuess(user string) bool { return s.AllowSignIn(user) }

// Guessed is the previous name of RecordSignIn.
//
// Deprecated: Use RecordSignIn.
func (s *Store) Guessed(user string) { s.RecordSignIn(user) }
