package admin

import "time"

// MaxAdmission is the longest time for which a bucket admits replicas that are dated in the future.
const MaxAdmission = 7 * 24 * time.Hour
