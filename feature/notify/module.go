package notify

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// Module returns the event notification feature. A gateway neither manages targets nor delivers
// events, so its routes are disabled and it has no delivery metrics.
func Module(env feature.Env, targets *Targets) feature.Module {
	lost := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "ostraka_notifications_lost_total",
		Help: "Notification events that were dropped because too many were pending for one key.",
	}, func() float64 { return float64(env.Engine.Objects.Stats().UntoldEvents) })
	m := feature.Module{
		Name:        "notify",
		Collections: docstore.Catalog{Collection},
		Metrics:     []prometheus.Collector{lost},
		Findings:    func() []doctor.Finding { return dropFindings(recentDrops(env), env.Operator.Canonical) },
	}
	var s service
	onNode := !env.IsGateway()
	if onNode {
		s = service{env, targets, env.Engine.Healer.Parts.Notifier}
	}
	m.Routes = []admin.Route{
		// Lists the notification targets.
		admin.Get("notify/targets", "admin:ListNotificationTargets", s.list).If(onNode),
		// Creates or replaces a target. Omitted fields other than `format` lose their values.
		// Accepts a [condition](#conditions).
		admin.Post("notify/put", "admin:PutNotificationTarget", s.withTarget(s.put)).WithSecrets().If(onNode),
		// Deletes a target.
		admin.Post("notify/remove", "admin:RemoveNotificationTarget", s.withTarget(s.remove)).If(onNode),
		// Sends a test event. Fails with 503 if the target does not accept it.
		admin.Post("notify/test", "admin:TestNotificationTarget", s.withTarget(s.sendTestEvent)).If(onNode),
	}
	if !onNode {
		return m
	}
	m.Metrics = append(m.Metrics, s.metrics()...)
	m.FailingTargets = s.failingTargets
	m.Jobs = []feature.Job{targets.closeUnused, func(ctx context.Context) { targets.keepURLsEncrypted(ctx, env.Control.Leads, env.Logger) }}
	if targets.deferred != nil {
		m.Jobs = append(m.Jobs, targets.deferred)
	}
	return m
}

type service struct {
	feature.Env
	targets  *Targets
	notifier *notify.Notifier
}

// list returns all targets, with the delivery statistics of this process. The path of a webhook
// can be a credential, so only a caller that may change targets receives it.
func (s service) list(r *http.Request) (*adminapi.NotifyTargets, error) {
	showsPaths := admin.OperatorMay(r.Context(), "admin:PutNotificationTarget")
	statuses := map[string]notify.Status{}
	for _, status := range s.notifier.Status() {
		statuses[status.Name] = status
	}
	list := []adminapi.NotifyTarget{}
	state := s.Control.State() // It is read first, so that no revision is newer than its settings.
	for _, t := range s.targets.List() {
		if !showsPaths {
			t.URL, _ = splitPath(t.URL)
		}
		status := statuses[t.Account+"/"+t.Name]
		document, _ := state.Document(Collection.Name, t.Account+"/"+t.Name)
		list = append(list, adminapi.NotifyTarget{
			Account: t.Account, Name: t.Name, URL: t.URL, HasToken: t.HasToken, Created: t.Created, ARNs: t.ARNs(s.Settings.Region),
			Type: t.Type, Format: t.Format, MinIOARN: t.MinIOARN(), TLSCA: t.CA, TLSCert: t.Cert, TLSSkipVerify: t.SkipVerify,
			Pending: status.Pending, Sent: status.Sent, Failed: status.Failed, Abandoned: status.Abandoned,
			Error: status.Error, Since: feature.OptionalTime(status.Since), Revision: document.Revision,
		})
	}
	return &adminapi.NotifyTargets{Targets: list}, nil
}

// failingTargets returns the existing targets whose latest delivery from this process has failed.
func (s service) failingTargets(context.Context) (list []adminapi.FailingTarget) {
	state := s.Control.State()
	for _, status := range s.notifier.Status() {
		if _, exists := state.Document(Collection.Name, status.Name); exists && status.Error != "" {
			list = append(list, adminapi.FailingTarget{Kind: adminapi.TargetNotification, Name: status.Name, Error: status.Error,
				Tenant: !strings.HasPrefix(status.Name, s.Operator.ID+"/")})
		}
	}
	return list
}

type request = adminapi.NotifyTargetRequest

// withTarget returns a handler that resolves the account in the request to an account ID, calls do,
// and responds with the list of targets. If the request names no account, the operator's account is
// used.
func (s service) withTarget(do func(*http.Request, *request) error) func(*http.Request, *request) (*adminapi.NotifyTargets, error) {
	return func(r *http.Request, q *request) (_ *adminapi.NotifyTargets, err error) {
		if q.Name == "" {
			return nil, errs.E("notify", errs.Invalid, "the name of the notification target is required")
		}
		if q.Account, err = s.ResolveAccount(cmp.Or(q.Account, s.Operator.ID)); err != nil {
			return nil, err
		}
		if err := do(r, q); err != nil {
			return nil, err
		}
		return s.list(r)
	}
}

func (s service) put(r *http.Request, q *request) error {
	condition, err := feature.ConditionOf(r)
	if err != nil {
		return err
	}
	err = s.targets.putIf(r.Context(), q.Account, q.Name, Settings{
		URL: q.URL, Format: q.Format, Token: config.Secret(q.Token),
		CA: q.TLSCA, Cert: q.TLSCert, Key: config.Secret(q.TLSKey), SkipVerify: q.TLSSkipVerify,
	}, condition)
	if err == nil {
		s.Logger.Info("an operator created or updated a notification target", "account", q.Account, "name", q.Name)
	}
	return err
}

func (s service) remove(r *http.Request, q *request) error {
	err := s.targets.Remove(r.Context(), q.Account, q.Name)
	if err == nil {
		s.Logger.Info("an operator removed a notification target", "account", q.Account, "name", q.Name)
	}
	return err
}

func (s service) sendTestEvent(r *http.Request, q *request) error {
	return s.targets.Try(r.Context(), q.Account, q.Name)
}

// metrics returns this process's delivery statistics, summed over all targets.
func (s service) metrics() []prometheus.Collector {
	sum := func(field func(notify.Status) uint64) func() float64 {
		return func() (total float64) {
			for _, status := range s.notifier.Status() {
				total += float64(field(status))
			}
			return total
		}
	}
	counter := func(name, help string, field func(notify.Status) uint64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, sum(field))
	}
	return []prometheus.Collector{
		counter("ostraka_notifications_sent_total", "Event notifications that were delivered to their target.",
			func(t notify.Status) uint64 { return t.Sent }),
		counter("ostraka_notifications_failed_total", "Failed attempts to deliver an event notification.",
			func(t notify.Status) uint64 { return t.Failed }),
		counter("ostraka_notifications_abandoned_total", "Event notifications that were dropped because delivery failed for a week or the target does not exist.",
			func(t notify.Status) uint64 { return t.Abandoned }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ostraka_notifications_pending",
			Help: "Event notifications that this process is waiting to deliver.",
		}, sum(func(t notify.Status) uint64 { return uint64(t.Pending) })),
	}
}
