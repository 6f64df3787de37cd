package directory

import (
	"context"
	"errors"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// probeEvery is the interval at which Watch tests a directory that has failed.
const probeEvery = 30 * time.Second

// observe records whether the outcome of a sign-in or probe shows an outage. An Unavailable error without a
// cause concerns only one user, and the directory has responded.
func (d *Directory) observe(err error) {
	e, _ := errors.AsType[*errs.Error](err)
	if e == nil || e.Kind != errs.Unavailable || e.Err == nil {
		e = nil
	}
	d.outage.Store(e)
}

func (d *Directory) hasHiddenGroup() bool {
	e := d.outage.Load()
	return e != nil && errors.Is(e.Err, errHiddenGroup)
}

// Problem returns why the last request to the directory has failed, or "". d may be nil.
func (d *Directory) Problem() string {
	if d == nil {
		return ""
	}
	e := d.outage.Load()
	if e == nil {
		return ""
	}
	return e.Msg + ": " + e.Err.Error()
}

// Watch tests the directory for as long as it has a problem, so that the problem clears even if no user signs
// in. It returns when ctx is done.
func (d *Directory) Watch(ctx context.Context) {
	for retry.Sleep(ctx, probeEvery) {
		// Repeating a rejected password could lock the search account.
		if e := d.outage.Load(); e != nil && !ldap.IsErrorWithCode(e.Err, ldap.LDAPResultInvalidCredentials) {
			d.observe(d.probe(ctx))
		}
	}
}

// probe performs the steps of a sign-in that need no user.
func (d *Directory) probe(ctx context.Context) error {
	c, err := d.open(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	const name = "ostraka-health-check"
	if _, err := d.findUser(c, name); err != nil {
		return err
	}
	if d.BindDN == "" || d.Roles[0].group == nil { // The group search runs as the user, or not at all.
		return nil
	}
	p := &Person{Name: name, DN: "cn=" + name}
	_, err = d.findGroups(c, p)
	if err != nil && !errors.Is(err, errTruncated) {
		return unavailable(groupSearchFailed, err)
	}
	return d.checkVisible(c, p, d.skippable())
}
