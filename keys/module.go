package keys

import (
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tlsfiles"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

// maxGrace is the longest time that previous root keys can keep working.
const maxGrace = 30 * 24 * time.Hour

// Module returns the key management feature. The feature runs monitor in the background. After a
// master key rotation, it re-encrypts the secrets in the collections that the function all returns.
func (m *Manager) Module(monitor *Monitor, all func() docstore.Catalog) feature.Module {
	a, onNode := api{m}, !m.isGateway()
	module := feature.Module{
		Name: "keys",
		Routes: []admin.Route{
			// Generates new root credentials. The previous ones stay valid for `keep_seconds`, at most 30
			// days. Fails if the server's configuration sets the credentials.
			admin.Post("keys/rotate", "admin:RotateRootKeys", a.rotateRoot).If(onNode).WithSecrets(),
			// Lists the master key IDs. Fails with 503 while the first key is being generated.
			admin.Get("master-keys", "admin:ListMasterKeys", a.listMaster),
			// Returns all master keys in the format of a master key file.
			admin.Post("master-keys/export", "admin:ExportMasterKeys", a.exportMaster).If(onNode).WithSecrets(),
			// Adds the keys of a master key file, or changes how the master keys are stored. Fails with 412
			// if a node cannot store them, or does not have the wrapping key.
			admin.Post("master-keys/import", "admin:ImportMasterKeys", a.importMaster).If(onNode).WithSecrets(),
			// Generates a master key and starts using it. Fails with 412 if a node cannot store it.
			admin.Post("master-keys/rotate", "admin:RotateMasterKey", a.rotateMaster).If(onNode),
			// Lists the named keys for SSE-KMS.
			admin.Get("encryption-keys", "admin:ListEncryptionKeys", a.listNamed).If(onNode),
			// Creates a named key.
			admin.Post("encryption-keys/create", "admin:CreateEncryptionKey", a.createNamed).If(onNode),
			// Adds a version to a named key, and uses it for new data.
			admin.Post("encryption-keys/rotate", "admin:RotateEncryptionKey", a.rotateNamed).If(onNode),
			// Accepts Vault's current key in place of the one that it had before. Fails with 412 if the key
			// has not changed.
			admin.Post("kms-keys/accept", "admin:RotateEncryptionKey", a.acceptKMSKey).If(onNode),
		},
		Collections: docstore.Catalog{rootCollection, givenCollection, masterkeys.Collection, namedkeys.Collection, ProblemCollection, probeCollection},
		Jobs:        []feature.Job{monitor.Run},
		Findings:    m.findings,
	}
	if onNode {
		module.Jobs = append(module.Jobs, func(ctx context.Context) { m.maintain(ctx, all()) })
	}
	return module
}

func (m *Manager) findings() (list []admin.Finding) {
	if m.c.KMS != nil {
		list = doctor.ChangedKMSKeys(m.c.KMS.ChangedKeys())
	}
	if m.Master != nil {
		list = append(list, doctor.Warn(doctor.MasterKeysNotWrapped, m.Master.WrappingProblems()...)...)
	}
	return list
}

// NewMonitor returns a Monitor for the master key file, the KMS and the ACME certificates of this
// process. certificate is nil if the process does not serve HTTPS.
func (m *Manager) NewMonitor(certificate *tlsfiles.Pair) *Monitor {
	c := MonitorConfig{
		Probes: map[string][]Probe{}, Store: docstore.On(m.c.Control), Logger: m.c.Logger,
		Nodes: func() []cluster.Node { return m.c.Control.State().Nodes() },
	}
	if certificate != nil {
		c.Probes[admin.ACMEProblem] = []Probe{Poll(certificate.Problems)}
	}
	if m.isGateway() {
		return NewMonitor(c)
	}
	c.Node = m.c.Node
	c.Probes[admin.MasterKeyFileProblem] = []Probe{Poll(func() []string {
		if err := m.Master.CheckFile(); err != nil {
			return []string{errs.Public(err)}
		}
		return nil
	})}
	if m.c.KMS != nil {
		c.Probes[admin.KMSProblem] = []Probe{m.c.KMS.Check}
	}
	return NewMonitor(c)
}

// api implements the admin routes.
type api struct{ *Manager }

func (a api) rotateRoot(r *http.Request, q *adminapi.KeysRequest) (*adminapi.NewKeys, error) {
	if q.Keep < 0 || q.Keep > maxGrace.Seconds() {
		return nil, errs.E("keys.rotateRoot", errs.Invalid, "keep_seconds must be between 0 and 2592000 (30 days)")
	}
	return a.Root.Rotate(r.Context(), time.Duration(q.Keep*float64(time.Second)))
}

func (a api) listMaster(*http.Request) (*adminapi.MasterKeys, error) {
	if a.Master == nil {
		return nil, errs.E("keys.listMaster", errs.Precondition, "a gateway has no master keys: send the request to a storage node")
	}
	status, err := a.Master.Status()
	if err != nil {
		return nil, err
	}
	list := &adminapi.MasterKeys{InUse: status.Use.String(), OnDrives: status.OnDrives, Wrapped: status.Wrapped, File: status.File}
	for _, id := range status.Keys {
		list.Keys = append(list.Keys, id.String())
	}
	for _, id := range status.Apart {
		list.Moving = append(list.Moving, id.String())
	}
	return list, nil
}

func (a api) exportMaster(*http.Request, *struct{}) (adminapi.MasterKeyFile, error) {
	ring, err := a.Master.Ring()
	if err != nil {
		return adminapi.MasterKeyFile{}, err
	}
	a.c.Logger.Warn("an operator exported the master keys")
	return adminapi.MasterKeyFile{Keys: string(ring.Encode())}, nil
}

func (a api) importMaster(r *http.Request, q *adminapi.MasterKeyFile) (*adminapi.MasterKeys, error) {
	if q.Wrap || q.Unwrap {
		return a.changeWrapping(r, q)
	}
	if q.Keys == "" && !q.ToDrives {
		return nil, errs.E("keys.importMaster", errs.Invalid, "secret_keys is empty: it must hold the text of a master key file")
	}
	ring, err := a.Master.Ring()
	if err == nil && q.Keys != "" {
		ring, err = crypt.ParseKeyring([]byte(q.Keys))
	}
	if err == nil {
		err = a.Master.Import(r.Context(), ring, q.ToDrives)
	}
	if err != nil {
		return nil, err
	}
	a.c.Logger.Warn("an operator imported master keys", "on_drives", q.ToDrives)
	return a.listMaster(r)
}

func (a api) changeWrapping(r *http.Request, q *adminapi.MasterKeyFile) (*adminapi.MasterKeys, error) {
	if q.ToDrives || q.Wrap == q.Unwrap || q.Wrap == (q.Keys == "") {
		return nil, errs.E("keys.importMaster", errs.Invalid, "wrap requires the exported keys in secret_keys, and unwrap accepts no other field")
	}
	if q.Unwrap {
		if err := a.Master.Unwrap(r.Context()); err != nil {
			return nil, err
		}
		a.c.Logger.Warn("an operator unwrapped the master keys")
		return a.listMaster(r)
	}

	exported, err := crypt.ParseKeyring([]byte(q.Keys))
	if err != nil {
		return nil, err
	}
	if err := a.Master.Wrap(r.Context(), exported); err != nil {
		return nil, err
	}
	a.c.Logger.Warn("an operator wrapped the master keys")
	return a.listMaster(r)
}

func (a api) rotateMaster(r *http.Request, _ *struct{}) (*adminapi.MasterKeys, error) {
	id, err := a.Master.Rotate(r.Context())
	if err != nil {
		return nil, err
	}
	a.c.Logger.Warn("rotated the master key", "id", id)
	return a.listMaster(r)
}

func (a api) listNamed(*http.Request) (adminapi.NamedKeys, error) {
	list := adminapi.NamedKeys{Keys: []adminapi.NamedKey{}}
	for _, k := range a.Named.List() {
		list.Keys = append(list.Keys, adminapi.NamedKey{Name: k.Name, Created: k.Created, Rotated: feature.OptionalTime(k.Rotated), Keys: k.Keys})
	}
	return list, nil
}

func (a api) createNamed(r *http.Request, q *adminapi.NamedKeyRequest) (adminapi.NamedKeys, error) {
	if err := a.Named.Create(r.Context(), q.Name); err != nil {
		return adminapi.NamedKeys{}, err
	}
	a.c.Logger.Info("created an encryption key", "name", q.Name)
	return a.listNamed(r)
}

func (a api) rotateNamed(r *http.Request, q *adminapi.NamedKeyRequest) (adminapi.NamedKeys, error) {
	if err := a.Named.Rotate(r.Context(), namedkeys.Name(q.Name)); err != nil {
		return adminapi.NamedKeys{}, err
	}
	a.c.Logger.Info("rotated an encryption key", "name", q.Name)
	return a.listNamed(r)
}
