package quota

import (
	"slices"

	"github.com/ostraka/ostraka/internal/doctor"
)

// findings reports the quotas that reject this process's writes.
func (s *Service) findings() []doctor.Finding {
	var own, ofTenants []string
	for _, q := range s.env.Engine.Objects.FullQuotas() {
		name := "bucket " + q.Bucket
		if q.OfAccount {
			name = "the account of bucket " + q.Bucket
		}
		if q.Owner == s.env.Operator.Canonical {
			own = append(own, name)
		} else {
			ofTenants = append(ofTenants, name)
		}
	}
	return slices.Concat(doctor.FullQuotas(own, false), doctor.FullQuotas(ofTenants, true))
}
