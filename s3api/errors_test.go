package s3api

import (
	"errors"
	"strings"
	"testing"
)

func TestLoggedFailureStatesItsCauseOnce(t *testing.T) {
	const cause = "two drives are offline"
	for _, message := range []string{"Too few drives: " + cause + ". Try again.", "Try again."} {
		f := &failure{code: "SlowDown", message: message, cause: errors.New(cause)}
		if got := f.Error(); strings.Count(got, cause) != 1 {
			t.Errorf("got %q, want the cause exactly once", got)
		}
	}
}
