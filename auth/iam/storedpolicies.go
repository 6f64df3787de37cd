package iam

import (
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/ostraka/ostraka/cluster"
)

// StoredPolicies yields a description and the text of each inline policy, and of each version of a
// managed policy, in the documents of a control plane. It skips unreadable documents.
func StoredPolicies(documents iter.Seq[cluster.Document]) iter.Seq2[string, string] {
	return func(yield func(description, text string) bool) {
		for d := range documents {
			kind, account, ok := holderOfPolicies(d.Collection)
			if !ok {
				continue
			}
			var holder struct {
				Entity
				Grants
				Versions []Version `json:"versions"`
			}
			if json.Unmarshal(d.Value, &holder) != nil {
				continue
			}

			name := fmt.Sprintf("%s %s in account %s", kind, holder.Name, account)
			for _, inline := range holder.Inline {
				if !yield(fmt.Sprintf("inline policy %s of %s", inline.Name, name), inline.Text) {
					return
				}
			}
			for _, v := range holder.Versions {
				if !yield(fmt.Sprintf("version v%d of %s", v.Number, name), v.Text) {
					return
				}
			}
		}
	}
}

// holderOfPolicies returns the kind and the account of the entities in a collection, if they can have
// identity-based policies.
func holderOfPolicies(collection string) (kind, account string, ok bool) {
	for _, kind := range []string{"user", "group", "role", "policy"} {
		book := Book[Entity]{kind: kind}
		account, ok := strings.CutPrefix(collection, book.entities(""))
		if ok && !strings.HasPrefix(collection, book.names("")) {
			return kind, account, true
		}
	}
	return "", "", false
}
