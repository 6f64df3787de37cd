package verify

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// KeyCheck verifies that the keys needed to decrypt an object version or a part exist. If a key is
// missing, it returns an error of kind NotFound. The public text of that error names the object and
// the key. Any other error means that the keys could not be checked. A KeyCheck is called
// concurrently.
type KeyCheck func(ctx context.Context, addr *metadata.Address, version *metadata.Version) error

// KeyFindings are the results of a KeyCheck over many versions. Repairs cannot resolve them.
type KeyFindings struct {
	Missing   int64    `json:",omitempty"` // The number of versions and parts whose key is missing.
	Examples  []string `json:",omitempty"` // The first heal.MaxLost of them.
	Unchecked int64    `json:",omitempty"` // The number of versions and parts whose key could not be checked.
	Cause     string   `json:",omitempty"` // Why the first of them could not be checked.
}

func (f *KeyFindings) add(err error) {
	if !errs.Is(err, errs.NotFound) {
		if f.Unchecked++; f.Cause == "" {
			f.Cause = errs.Public(err)
		}
		return
	}
	f.Missing++
	if description := errs.Public(err); len(f.Examples) < heal.MaxLost && !slices.Contains(f.Examples, description) {
		f.Examples = append(slices.Clip(f.Examples), description) // Status reads earlier copies of the slice.
	}
}

// Describe returns the findings as messages for operators.
func (f KeyFindings) Describe() (messages []string) {
	if f.Missing > 0 {
		messages = append(slices.Clone(f.Examples), health.DescribeMissingKeys(f.Missing))
	}
	if f.Unchecked > 0 {
		messages = append(messages, health.DescribeUncheckedKeys(f.Unchecked, f.Cause))
	}
	return messages
}

// KeyFindings returns the findings of the last complete check, or those of the running check once
// it has found more.
func (state *checkState) KeyFindings() KeyFindings {
	if state.Keys.Missing > state.VerifiedKeys.Missing {
		return state.Keys
	}
	return state.VerifiedKeys
}

// checkKeys checks the encryption keys of all versions of the listed registers. It adds the new
// findings to the given ones and returns the result.
func (c *Check) checkKeys(ctx context.Context, registers []sweep.Register, findings KeyFindings) (KeyFindings, error) {
	if c.Keys == nil {
		return findings, nil
	}
	failures := make([][]error, len(registers))
	indexes := make([]int, len(registers))
	for i := range indexes {
		indexes[i] = i
	}
	work.Each(c.Concurrency, indexes, func(i int) {
		register := &registers[i]
		row, _ := register.Top()
		if row == nil {
			return
		}
		view, err := register.Chosen(ctx, c.Meta)
		if err != nil {
			view = &metadata.View{State: &row.State} // Without a quorum, check the newest copy.
		}
		err = c.Versions(register.Group, register.Addr, view, work.ExistingThroughout).Each(ctx, func(version *metadata.Version) error {
			if err := c.Keys(ctx, &register.Addr, version); err != nil {
				failures[i] = append(failures[i], err)
			}
			return ctx.Err()
		})
		if err != nil {
			failures[i] = append(failures[i], errs.As("verify.checkKeys", errs.Unavailable, err))
		}
	})
	for _, err := range slices.Concat(failures...) {
		findings.add(err)
	}
	return findings, ctx.Err()
}
