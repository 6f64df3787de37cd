package callback

import (
	"errors"
	"testing"
)

func TestRunDiscardsTheFirstResultInTests(t *testing.T) {
	calls := 0
	got, err := Run(func() (int, error) {
		calls++
		if calls == 1 {
			return calls, errors.New("the first call failed")
		}
		return calls, nil
	})
	if got != 2 || err != nil {
		t.Errorf("got %d, %v; want the result of the second call", got, err)
	}
}
