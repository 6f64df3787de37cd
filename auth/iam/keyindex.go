package iam

import "sync"

// keyIndex lists the access keys of all accounts. It is built from the documents of their owners,
// because a gateway does not receive those of the secrets.
type keyIndex struct {
	mu   sync.Mutex // guards the fields below
	mark any        // of the documents from which keys was built
	keys map[string]*ServiceAccount
}

// FindKey implements auth.Config.FindKey. It does not know the operator's root keys, or sessions.
func (s *Store) FindKey(id string) (exists, expired bool) {
	index := &s.keyIndex
	index.mu.Lock()
	defer index.mu.Unlock()
	if mark := s.docs.Snapshot().DocumentsMark(); index.keys == nil || index.mark != mark {
		index.mark = mark
		index.keys = s.allKeys()
	}

	service, exists := index.keys[id]
	return exists, service.Expired(s.now())
}

// allKeys maps the ID of each access key to its service account, or to nil for an ordinary key.
func (s *Store) allKeys() map[string]*ServiceAccount {
	keys := map[string]*ServiceAccount{}
	for account, err := range s.Accounts() {
		if err != nil {
			continue
		}
		for _, key := range account.Keys {
			keys[key.ID] = nil
		}
		users, _ := s.Users.All(account.ID) // After an error, logs and messages only have less detail.
		for _, user := range users {
			for _, key := range user.Keys {
				keys[key.ID] = key.Service
			}
		}
	}
	return keys
}
