package object

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/upgrade"
)

var ifAbsent = Conditions{IfNoneMatch: []string{"*"}}

// startConditional starts an upload of one part to bkt, and returns a function that completes it.
func startConditional(t *testing.T, s *stack, key string, c Conditions) (id string, complete func(CompleteOptions) error) {
	t.Helper()
	up, err := s.CreateUpload(t.Context(), "bkt", key, UploadOptions{If: c})
	errOf(t, err)
	part, err := s.PutPart(t.Context(), "bkt", key, up.UploadID, 1, strings.NewReader("part"), PartOptions{Size: 4})
	errOf(t, err)
	return up.UploadID, func(o CompleteOptions) error {
		_, err := s.CompleteUpload(t.Context(), "bkt", key, up.UploadID, []CompletedPart{{Number: 1, ETag: part.ETag}}, o)
		return err
	}
}

func TestUploadConditionsApplyAtTheCommit(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	id, complete := startConditional(t, s, "k", ifAbsent)

	// Begun runs after the early check, so only the commit can detect this write.
	overtaken := CompleteOptions{Begun: func(*PendingWrite) {
		_, err := s.put("bkt", "k", []byte("first"), PutOptions{})
		errOf(t, err)
	}}
	for i, o := range []CompleteOptions{overtaken, {}} {
		if err := complete(o); !errors.Is(err, ErrPrecondition) {
			t.Errorf("attempt %d: got %v, want ErrPrecondition", i+1, err)
		}
	}
	errOf(t, s.AbortUpload(t.Context(), "bkt", "k", id))
}

func TestExactlyOneConditionalUploadCreatesAKey(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	completions := make([]func(CompleteOptions) error, 4)
	for i := range completions {
		_, completions[i] = startConditional(t, s, "k", ifAbsent)
	}

	results := make([]error, len(completions))
	parallel.For(len(completions), len(completions), func(i int) { results[i] = completions[i](CompleteOptions{}) })
	winners := 0
	for i, err := range results {
		if err == nil {
			winners++
		} else if !errors.Is(err, ErrPrecondition) {
			t.Errorf("upload %d: got %v, want success or ErrPrecondition", i, err)
		}
		if again := completions[i](CompleteOptions{}); (again == nil) != (err == nil) {
			t.Errorf("upload %d: got %v, but %v when repeated", i, err, again)
		}
	}
	if winners != 1 {
		t.Errorf("%d uploads succeeded, want 1", winners)
	}
}

func TestUploadConditionsAreStoredOnlyAfterFinalizing(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	first := upgrade.UploadConditions.Version()
	for version, want := range map[uint64]error{first - 1: nil, first: ErrPrecondition} {
		s.c.Features = upgrade.At(version)
		key := fmt.Sprint("k", version)
		_, complete := startConditional(t, s, key, ifAbsent)
		_, err := s.put("bkt", key, []byte("first"), PutOptions{})
		errOf(t, err)

		if _, err := s.CreateUpload(t.Context(), "bkt", key, UploadOptions{If: ifAbsent}); !errors.Is(err, ErrPrecondition) {
			t.Errorf("version %d: a new upload got %v, want ErrPrecondition", version, err)
		}
		if err := complete(CompleteOptions{}); !errors.Is(err, want) {
			t.Errorf("version %d: the completion got %v, want %v", version, err, want)
		}
	}
}
