package admin

import (
	"net/http"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/upkeep/health"
)

// hidingKeys removes the keys of lost objects from a route's response, unless the caller may list them.
func (h *Handler) hidingKeys(route Route) Route {
	next := route.handle
	route.handle = func(r *http.Request, signed *auth.Request) (any, error) {
		result, err := next(r, signed)
		if err != nil || h.permissionsOf(r, signed)("admin:ListLost") {
			return result, err
		}
		switch s := result.(type) {
		case *adminapi.Info:
			s.HealWhy = reasonsWithoutKeys(s.HealWhy)
		case *adminapi.HealStatus:
			s.Why = reasonsWithoutKeys(s.Why)
			s.Lost = []adminapi.LostData{}
			s.WrittenOff = nil
		}
		return result, nil
	}
	return route
}

// reasonsWithoutKeys replaces the reasons that name a key with their number.
func reasonsWithoutKeys(reasons []string) []string {
	others := slices.DeleteFunc(slices.Clone(reasons), health.NamesKey)
	if n := len(reasons) - len(others); n > 0 {
		others = append(others, "the data of "+english.Plural(n, "key", "")+" is lost or cannot be decrypted; listing the keys needs admin:ListLost")
	}
	return others
}
