package mcadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
)

// `mc admin user svcacct` and `mc admin accesskey` both manage iam.ServiceAccount keys. A root user
// cannot have such keys, because no policy binds it. Its service accounts belong to an IAM user
// with full access that is named after the root key.

const fullAccess = iam.ProvidedPrefix + "AdministratorAccess"

var keyTaken = awsquery.Kind{Code: "XMinioIAMServiceAccountNotAllowed", Status: http.StatusBadRequest}

// parentName returns the name of the user that a request refers to, which is the caller if target is
// empty. forRoot is true if it is the user that stands for the calling root user.
func (c *call) parentName(target string) (name string, forRoot bool) {
	id := c.Identity
	if id.Root && id.Session == nil && (target == "" || target == id.AccessKeyID) {
		return declare.MinIORootParent(id.AccessKeyID), true
	}
	return cmp.Or(target, id.UserName), false
}

// createRootParent creates the user that stands for the root user. The policy is attached in the
// same step, and never to an existing user, whom someone else may control.
func (c *call) createRootParent(name string) (u *iam.User, err error) {
	details := map[string]string{"UserName": name, "PolicyArn": fullAccess}
	err = c.Change("iam:CreateUser", details, true, func(ctx context.Context) (err error) {
		entity := iam.Entity{Name: name, Path: "/minio/"} // The path identifies the user even after the root key has changed.
		u, err = c.IAM.Users.Create(ctx, c.account, &iam.User{Entity: entity, Grants: iam.Grants{Attached: []string{fullAccess}}})
		if errs.Is(err, errs.Exists) { // A concurrent request created it.
			u, err = c.IAM.Users.Get(c.account, name)
		}
		return err
	})
	return u, err
}

// restrict sets the policy and the expiry time of a service account, if the request has them. It
// returns the notes about the policy's translation.
func (c *call) restrict(a *iam.ServiceAccount, id string, policy json.RawMessage, expires *time.Time) (notes []string, err error) {
	stored := a.Policy
	if len(policy) > 0 && string(policy) != "null" {
		a.Policy, a.Source = "", ""
	}
	if !declare.IsBlankMinIOPolicy(policy) {
		t, err := c.translate("the policy of access key "+id, policy)
		if err != nil {
			return nil, err
		}
		a.Policy, a.Source, notes = t.text, t.source, t.notes
	}
	switch {
	case expires == nil:
	case expires.Year() <= 1970:
		a.Expires = time.Time{}
	case expires.Before(time.Now()):
		return nil, invalid.Errorf("The expiry time is in the past.")
	default:
		a.Expires = expires.UTC().Truncate(time.Second)
	}
	if a.Policy == stored { // An earlier release may have accepted the policy, and the key must remain revocable.
		return notes, a.Check()
	}
	return notes, a.CheckForCluster(c.Features)
}

// expiration returns the expiry time in MinIO's form, in which 1970 means never.
func expiration(a *iam.ServiceAccount) time.Time {
	if a.Expires.IsZero() {
		return time.Unix(0, 0).UTC()
	}
	return a.Expires
}

// describeServiceAccount adds the restrictions of a service account, if any, to an audit entry.
func describeServiceAccount(details map[string]string, a *iam.ServiceAccount) {
	if a != nil && a.Policy != "" {
		details["PolicyDocument"] = a.Policy
	}
	if a != nil && !a.Expires.IsZero() {
		details["Expiration"] = a.Expires.Format(time.RFC3339)
	}
}

func addServiceAccount(c *call) (any, error) {
	var q struct {
		Policy                                                       json.RawMessage
		TargetUser, AccessKey, SecretKey, Name, Description, Comment string
		Expiration                                                   *time.Time
	}
	if err := c.decode(&q, true); err != nil {
		return nil, err
	}
	name, forRoot := c.parentName(q.TargetUser)
	u, err := c.User("CreateAccessKey", name, "")
	if err != nil && !(forRoot && isMissing(err)) {
		return nil, err
	}
	id, secret := cmp.Or(q.AccessKey, iam.NewKeyID(iam.KeyPrefix)), cmp.Or(q.SecretKey, iam.NewSecret())
	a := &iam.ServiceAccount{Name: q.Name, Description: cmp.Or(q.Description, q.Comment)}
	notes, err := c.restrict(a, id, q.Policy, q.Expiration)
	if err := cmp.Or(err, iam.CheckKeyID(id), iam.CheckSecret(secret)); err != nil {
		return nil, err
	}
	if c.IsRootKey(id) || c.IAM.KeyAccount(id) != "" {
		return nil, keyTaken.Errorf("The service account access key %s is already taken.", id)
	}
	if u == nil {
		if u, err = c.createRootParent(name); err != nil {
			return nil, err
		}
	}
	if forRoot && !slices.Contains(u.Attached, fullAccess) {
		return nil, invalid.Errorf("Ostraka stores the root user's service accounts under an IAM user named %s. A user with that name already exists "+
			"but does not have AdministratorAccess. Rename that user, or specify another parent user.", u.Name)
	}
	if err := c.putKey(u, iam.AccessKey{ID: id, Service: a}, secret); err != nil {
		return nil, err
	}
	c.logNotes(notes)
	return map[string]any{"credentials": map[string]any{"accessKey": id, "secretKey": secret, "expiration": expiration(a)}}, nil
}

// serviceAccount authorizes operations on the service account in the request's query, and returns it
// with its user. Only a caller who may act on every user learns that a key does not exist.
func (c *call) serviceAccount(operations ...string) (*iam.User, *iam.AccessKey, error) {
	id := c.query.Get("accessKey")
	u, err := c.IAM.KeyUser(c.account, id)
	if err != nil && !errs.Is(err, errs.NotFound) {
		return nil, nil, err
	}
	for _, operation := range operations {
		if u == nil {
			err = c.Allow(operation, c.arn("user", "*"))
		} else {
			u, err = c.User(operation, u.Name, "")
		}
		if err != nil && api.ClientError(err).Kind == awsquery.AccessDenied { // IAM's message would name the user.
			return nil, nil, awsquery.AccessDenied.Errorf("You are not authorized to perform iam:%s on the access key %s.", operation, id)
		} else if err != nil {
			return nil, nil, err
		}
	}
	if u == nil || u.Key(id) == nil || u.Key(id).Service == nil {
		return nil, nil, iamapi.NoSuchEntity.Errorf("The service account %s does not exist.", id)
	}
	return u, u.Key(id), nil
}

func updateServiceAccount(c *call) (any, error) {
	var q struct {
		NewPolicy                                        json.RawMessage
		NewSecretKey, NewStatus, NewName, NewDescription string
		NewExpiration                                    *time.Time
	}
	if err := c.decode(&q, true); err != nil {
		return nil, err
	}
	operations := []string{"UpdateAccessKey"}
	if len(q.NewPolicy) > 0 || q.NewSecretKey != "" || q.NewExpiration != nil {
		operations = append(operations, "CreateAccessKey") // These changes are as powerful as a new key.
	}
	u, k, err := c.serviceAccount(operations...)
	if err != nil {
		return nil, err
	}
	// update applies the request. It runs again on the stored key, so that concurrent changes survive.
	var notes []string
	update := func(k *iam.AccessKey) (err error) {
		a := *k.Service
		a.Name, a.Description, k.Service = cmp.Or(q.NewName, a.Name), cmp.Or(q.NewDescription, a.Description), &a
		if notes, err = c.restrict(&a, k.ID, q.NewPolicy, q.NewExpiration); err == nil && q.NewStatus != "" {
			var inactive bool
			inactive, err = parseStatus(q.NewStatus)
			c.IAM.SetKeyStatus(k, inactive)
		}
		return err
	}
	next := *k
	if err := update(&next); err != nil {
		return nil, err
	}
	if q.NewSecretKey != "" {
		err = c.putKey(u, next, q.NewSecretKey)
	} else {
		details := map[string]string{"UserName": u.Name, "AccessKeyId": k.ID, "Status": formatStatus(next.Inactive)}
		describeServiceAccount(details, next.Service)
		grows := len(q.NewPolicy) > 0 || q.NewName != "" || q.NewDescription != ""
		err = c.Change("iam:UpdateAccessKey", details, grows, func(ctx context.Context) error {
			_, err := c.IAM.Users.ChangeByID(ctx, c.account, u.ID, func(u *iam.User) error {
				if is := u.Key(k.ID); is != nil && is.Service != nil {
					return update(is)
				}
				return iamapi.NoSuchEntity.Errorf("The service account %s does not exist.", k.ID)
			})
			return err
		})
	}
	if err == nil {
		c.logNotes(notes)
	}
	return noContent{}, err
}

func deleteServiceAccount(c *call) (any, error) {
	u, k, err := c.serviceAccount("DeleteAccessKey")
	if err != nil {
		return nil, err
	}
	return noContent{}, c.deleteKey(u, k.ID)
}

type keyDescription struct {
	AccessKey     string    `json:"accessKey"`
	ParentUser    string    `json:"parentUser"`
	AccountStatus string    `json:"accountStatus"`
	ImpliedPolicy bool      `json:"impliedPolicy"`
	Policy        string    `json:"policy,omitempty"`
	Name          string    `json:"name,omitempty"`
	Description   string    `json:"description,omitempty"`
	Expiration    time.Time `json:"expiration,omitzero"`
	UserType      string    `json:"userType,omitempty"`
	UserProvider  string    `json:"userProvider,omitempty"`
}

func describeKey(u *iam.User, k *iam.AccessKey) keyDescription {
	a := k.Service
	d := keyDescription{AccessKey: k.ID, ParentUser: u.Name, AccountStatus: "on", ImpliedPolicy: a.Policy == "", Name: a.Name,
		Description: a.Description, Expiration: expiration(a)}
	if k.Inactive {
		d.AccountStatus = "off"
	}
	return d
}

func serviceAccountInfo(c *call) (any, error) {
	u, k, err := c.serviceAccount("ListAccessKeys")
	if err != nil {
		return nil, err
	}
	d := describeKey(u, k)
	d.Policy, d.Expiration = cmp.Or(k.Service.Source, k.Service.Policy), k.Service.Expires
	d.UserType, d.UserProvider = "Service Account", "builtin"
	return d, nil
}

// serviceAccountsOf authorizes listing the keys of a user, and returns its name and service accounts.
func (c *call) serviceAccountsOf(target string) (name string, list []keyDescription, err error) {
	name, forRoot := c.parentName(target)
	u, err := c.User("ListAccessKeys", name, "")
	if forRoot && isMissing(err) {
		return name, nil, nil
	} else if err != nil {
		return "", nil, err
	}
	for i, k := range u.Keys {
		if k.Service != nil {
			list = append(list, describeKey(u, &u.Keys[i]))
		}
	}
	return u.Name, list, nil
}

func listServiceAccounts(c *call) (any, error) {
	_, list, err := c.serviceAccountsOf(c.query.Get("user"))
	return map[string]any{"accounts": list}, err
}

// listAccessKeys lists the service accounts of several users. Temporary credentials are not stored,
// so they cannot be listed.
func listAccessKeys(c *call) (any, error) {
	kind, targets := c.query.Get("listType"), c.query["users"]
	if kind == "sts-only" {
		return nil, notImplemented.Errorf("Ostraka does not store temporary credentials, so it cannot list them.")
	}
	if c.query.Get("all") == "true" {
		all, err := c.allUsers()
		if err != nil { // mc recognizes this message, and then asks for the caller's own keys.
			return nil, deniedAsOnMinIO(err)
		}
		for _, u := range all {
			targets = append(targets, u.Name)
		}
	} else if len(targets) == 0 {
		targets = []string{""}
	}
	result := map[string]any{}
	for _, target := range targets {
		name, list, err := c.serviceAccountsOf(target)
		if err != nil {
			return nil, err
		}
		if kind == "users-only" {
			list = nil
		}
		result[name] = map[string]any{"serviceAccounts": list, "stsKeys": nil}
	}
	return result, nil
}

func deniedAsOnMinIO(err error) error {
	if api.ClientError(err).Kind == awsquery.AccessDenied {
		return awsquery.AccessDenied.Errorf("Access Denied.")
	}
	return err
}
