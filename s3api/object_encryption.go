package s3api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" // S3 uses MD5 to verify that a client's key arrived intact.
	"encoding/base64"
	"encoding/json"
	"maps"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/object/transforms"
)

// This file handles the protocol side of server-side encryption: request headers, bucket defaults,
// customer-provided keys and response headers. Package sse performs the encryption.
//
// Sources: Amazon S3 User Guide, "Protecting data with server-side encryption"; API Reference,
// PutObject, GetObject, CopyObject, UploadPart.

const (
	sseHeader = "X-Amz-Server-Side-Encryption"
	sseKey    = sseHeader + "-Aws-Kms-Key-Id"
	sseText   = sseHeader + "-Context"
	sseBucket = sseHeader + "-Bucket-Key-Enabled"

	// part of the SSE-C header names, after the prefix forObject or forSource
	customerHeaderInfix = "Server-Side-Encryption-Customer-"
	forObject           = "X-Amz-"
	forSource           = "X-Amz-Copy-Source-"

	// defaultKey is the SSE-KMS key that is used if a request specifies none. It depends on the
	// cluster's master keys.
	defaultKey = "alias/aws/s3"
)

// Header names for the operation table.
var (
	customerHeaders       = customerNames(forObject)
	sourceCustomerHeaders = customerNames(forSource)
	encryptionHeaders     = append([]string{strings.ToLower(sseHeader), strings.ToLower(sseKey), strings.ToLower(sseText), strings.ToLower(sseBucket)}, customerHeaders...)
)

func customerNames(prefix string) (names []string) {
	for _, n := range []string{"Algorithm", "Key", "Key-Md5"} {
		names = append(names, strings.ToLower(prefix+customerHeaderInfix+n))
	}
	return names
}

// invalidSSEHeader returns the error for an invalid encryption header. AWS always reports the same
// ArgumentName.
func invalidSSEHeader(code, message string) *failure {
	return fail(code, message).with("ArgumentName", strings.ToLower(sseHeader))
}

// customerKey is an SSE-C key from a request. A nil pointer means that no key was sent.
type customerKey struct {
	crypt.Key        // zero if the key was invalid, so that decryption fails
	md5       string // in base64
}

// readCustomerKey parses the SSE-C key in the headers with the given prefix. writes is true if the
// key will be used to encrypt.
func (c *call) readCustomerKey(prefix string, writes bool) (*customerKey, error) {
	h := c.r.Header
	algorithm, key, sum := h.Get(prefix+customerHeaderInfix+"Algorithm"), h.Get(prefix+customerHeaderInfix+"Key"), h.Get(prefix+customerHeaderInfix+"Key-Md5")
	const begin = "Requests specifying Server Side Encryption with Customer provided keys must "
	switch {
	case algorithm == "" && key == "" && sum == "":
		return nil, nil
	case algorithm == "":
		return nil, invalidSSEHeader("InvalidArgument", begin+"provide a valid encryption algorithm.")
	case algorithm != bucket.AES256:
		return nil, invalidSSEHeader("InvalidEncryptionAlgorithmError", "").with("ArgumentValue", algorithm)
	case key == "":
		return nil, invalidSSEHeader("InvalidArgument", begin+"provide an appropriate secret key.")
	case sum == "" && writes:
		return nil, invalidSSEHeader("InvalidArgument", begin+"provide the client calculated MD5 of the secret key.")
	}
	raw, err := base64.StdEncoding.DecodeString(key)
	has := md5.Sum(raw)
	if sum == "" && err == nil {
		sum = base64.StdEncoding.EncodeToString(has[:])
	}
	if want, _ := base64.StdEncoding.DecodeString(sum); err != nil || !bytes.Equal(want, has[:]) {
		return nil, invalidSSEHeader("InvalidArgument", "The calculated MD5 hash of the key did not match the hash that was provided.")
	}
	k := &customerKey{md5: sum}
	if k.Key, err = crypt.KeyOf(raw); err != nil && writes {
		return nil, invalidSSEHeader("InvalidArgument", "The secret key was invalid for the specified algorithm.")
	}
	if !c.rec.HTTPS { // Without TLS, an eavesdropper could read the key.
		return nil, invalidSSEHeader("InvalidArgument", begin+"be made over a secure connection.")
	}
	if prefix == forObject {
		c.customer = k
	}
	return k, nil
}

// newEncryption returns the encryption settings for a new object, from the request or else the
// bucket's default. It returns nil for no encryption.
func (c *call) newEncryption() (*sse.Settings, *customerKey, error) {
	h := c.r.Header
	method, keyID, text := h.Get(sseHeader), h.Get(sseKey), h.Get(sseText)
	key, err := c.readCustomerKey(forObject, true)
	configured := c.info.Config.Encryption()
	switch {
	case (key != nil || err != nil) && method != "":
		return nil, nil, invalidSSEHeader("InvalidArgument", "Server Side Encryption with Customer provided key is incompatible with the encryption method specified").with("ArgumentValue", method)
	case err != nil:
		return nil, nil, err
	case key != nil && configured != nil && configured.NoCustomerKeys:
		return nil, nil, fail(
			"AccessDenied",
			"This bucket has blocked upload requests that specify Server Side Encryption with Customer provided keys (SSE-C). Please specify a different server-side encryption type.",
		)
	case key != nil:
		return &sse.Settings{Method: sse.Customer, Proof: key.Proof()}, key, nil
	case method != bucket.AWSKMS && (keyID != "" || text != ""):
		return nil, nil, invalidSSEHeader("InvalidArgument", "Server Side Encryption with AWS KMS managed key requires HTTP header x-amz-server-side-encryption : aws:kms")
	}
	// The bucket's BucketKey setting applies whichever method is used, unless the request overrides
	// it.
	bucketKey := configured != nil && configured.BucketKey
	if method == "" && configured != nil {
		method, keyID = configured.Algorithm, configured.KeyID
	}
	if h.Get(sseBucket) != "" {
		if bucketKey, err = c.boolHeader(strings.ToLower(sseBucket)); err != nil {
			return nil, nil, err
		}
	}
	switch method {
	case "":
		return nil, nil, nil
	case bucket.AES256:
		return &sse.Settings{Method: sse.S3}, nil, nil
	case bucket.AWSKMS:
		s := &sse.Settings{Method: sse.KMS, KeyID: c.keyID(keyID), BucketKey: bucketKey}
		if s.Context, err = parseContext(text); err != nil {
			return nil, nil, err
		}
		return s, nil, nil
	}
	return nil, nil, unknownMethod(method)
}

// unknownMethod returns the error for an unsupported encryption method.
func unknownMethod(method string) error {
	if method == "aws:kms:dsse" {
		return fail("NotImplemented", "Dual-layer encryption (aws:kms:dsse) is not implemented. Use aws:kms.").with("Header", strings.ToLower(sseHeader))
	}
	return invalidSSEHeader("InvalidArgument", "The encryption method specified is not supported").with("ArgumentValue", method)
}

// parseContext reads x-amz-server-side-encryption-context.
func parseContext(text string) (c crypt.Context, err error) {
	if text == "" {
		return nil, nil
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(raw, &c)
	}
	if err != nil {
		return nil, invalid(strings.ToLower(sseText), text, "The encryption context must be a base64-encoded JSON object of strings.")
	}
	return c, nil
}

func (c *call) codec() transforms.Codec {
	return transforms.Codec{Compression: c.h.Compression, Encryption: c.h.Encryption}
}

// encrypt sets the options that encrypt a new object as the request or bucket specifies.
func (c *call) encrypt(o *object.PutOptions) error {
	s, key, err := c.newEncryption()
	o.OwnEncryption = key != nil || c.r.Header.Get(sseHeader) != ""
	o.NoMD5 = c.h.QuickETags && c.r.Header.Get("Content-Md5") == ""
	if err != nil || s == nil {
		o.Transforms = c.compression()
		return err
	}
	o.Encryption = s.Encode()
	o.Transforms, err = c.encryption(s, key)
	o.DrawnETag = s.Method != sse.S3
	o.NoMD5 = o.NoMD5 || o.DrawnETag && c.r.Header.Get("Content-Md5") == ""
	return err
}

// compression returns the transforms for unencrypted data.
func (c *call) compression() []object.Transform {
	return c.codec().Unencrypted(&c.info)
}

// encryption returns the transforms that encrypt one object or part.
func (c *call) encryption(s *sse.Settings, key *customerKey) ([]object.Transform, error) {
	if c.h.Encryption == nil {
		return nil, fail("NotImplemented", "This endpoint does not support server-side encryption.")
	}
	steps, err := c.codec().ForWrite(c.ctx, &c.info, c.key, s, key.key())
	if err != nil {
		return nil, explainKMS(err, s.KeyID)
	}
	return steps, nil
}

// key returns the key, or the zero key if k is nil.
func (k *customerKey) key() crypt.Key {
	if k == nil {
		return crypt.Key{}
	}
	return k.Key
}

// encryptUpload returns the encoded encryption settings to store in a new multipart upload's
// record.
func (c *call) encryptUpload() ([]byte, error) {
	s, key, err := c.newEncryption()
	if err != nil || s == nil {
		return nil, err
	}
	if _, err := c.encryption(s, key); err != nil { // Report a missing key before any part is sent.
		return nil, err
	}
	return s.Encode(), nil
}

// checkListPartsKey validates the SSE-C key of a ListParts request. The key is required because
// part checksums reveal information about the plaintext.
func checkListPartsKey(up *object.Upload, key *customerKey) error {
	s, err := sse.Parse(up.Encryption)
	if err == nil && s != nil && s.Method == sse.Customer && up.ChecksumAlgorithm != checksum.None && !key.key().Fits(s.Proof) {
		err = fail("InvalidRequest", "The multipart upload initiate requested encryption. To retrieve Part Checksum data requests must include the appropriate encryption parameters.")
	}
	return err
}

// encryptPart returns a part's transforms, according to its upload's encryption settings, and
// whether its ETag is random.
func (c *call) encryptPart(up *object.Upload) (steps []object.Transform, drawn bool, err error) {
	key, err := c.readCustomerKey(forObject, true)
	if err != nil {
		return nil, false, err
	}
	s, err := sse.Parse(up.Encryption)
	if err == nil {
		err = c.checkPartEncryption(s)
	}
	if err != nil {
		return nil, false, err
	}
	customer := s != nil && s.Method == sse.Customer
	switch {
	case customer != (key != nil):
		return nil, false, fail("InvalidRequest", "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters.")
	case customer && !key.Fits(s.Proof):
		return nil, false, fail("InvalidRequest", mismatched)
	case s == nil:
		return c.compression(), false, nil
	}
	steps, err = c.encryption(s, key)
	return steps, s.Method != sse.S3, err
}

// checkPartEncryption rejects encryption headers on a part or completion that differ from the
// upload's settings. AWS accepts no such headers there, but some clients repeat those of
// CreateMultipartUpload.
func (c *call) checkPartEncryption(s *sse.Settings) error {
	h := c.r.Header
	is := map[string]string{}
	if s != nil {
		is = map[string]string{sseHeader: map[sse.Method]string{sse.S3: bucket.AES256, sse.KMS: bucket.AWSKMS}[s.Method], sseKey: s.KeyID, sseBucket: strconv.FormatBool(s.BucketKey)}
		if s.Method == sse.KMS && (h.Get(sseKey) == c.keyARN(s.KeyID) || c.keyID(h.Get(sseKey)) == s.KeyID) {
			// Accept the key's ARN too, since clients echo it from an earlier response.
			is[sseKey] = h.Get(sseKey)
		}
		if context, err := parseContext(h.Get(sseText)); err == nil && maps.Equal(context, s.Context) {
			is[sseText] = h.Get(sseText)
		}
	}
	for _, name := range []string{sseHeader, sseKey, sseText, sseBucket} {
		if v := h.Get(name); v != "" && v != is[name] {
			return unsupportedHeader(strings.ToLower(name), v)
		}
	}
	return nil
}

// unsupportedHeader returns the error for an encryption header that the operation does not support.
func unsupportedHeader(name, value string) error {
	return fail("InvalidArgument", name+" header is not supported for this operation.").with("ArgumentName", name).withText("ArgumentValue", value)
}

// completionCheck returns a check for the encryption headers of CompleteMultipartUpload. If the
// upload has part checksums, AWS requires the SSE-C key again.
func (c *call) completionCheck(key *customerKey) func(object.Upload) error {
	return func(up object.Upload) error {
		s, err := sse.Parse(up.Encryption)
		if err == nil {
			err = c.checkPartEncryption(s)
		}
		if err == nil && s != nil && s.Method == sse.Customer && up.ChecksumAlgorithm != checksum.None && !key.key().Fits(s.Proof) {
			err = fail(
				"InvalidRequest",
				"The object was stored using a form of Server Side Encryption. Correct SSE-C request parameters are required for this request when specifying checksums for each part.",
			)
		}
		return err
	}
}

const mismatched = "The provided encryption parameters did not match the ones used originally."

// reader decrypts objects for a read request. It is the same struct as call, so creating one is
// only a type conversion and costs unencrypted reads nothing.
type reader call

// Invert implements object.Inverter.
func (r *reader) Invert(ctx context.Context, of *object.Info, t metadata.Transform, size int64) (object.Inverse, error) {
	c := (*call)(r)
	if err := c.allowRead(of); err != nil {
		return nil, err
	}
	key, err := c.readCustomerKey(forObject, false)
	if err != nil {
		return nil, err
	}
	return c.decrypt(ctx, of, &c.info, t, size, key, false)
}

// checkReadKey validates a read request's SSE-C key, for responses that include no object data.
func (c *call) checkReadKey(of *object.Info) error {
	key, err := c.readCustomerKey(forObject, false)
	if err == nil && (key != nil || len(of.Encryption) > 0) {
		_, err = checkCustomerKey(of, key, false)
	}
	return err
}

// checkCustomerKey returns an object's encryption settings. It fails if a required SSE-C key is
// missing or wrong, or an unneeded one was sent. source is true if the object is the source of a
// copy.
func checkCustomerKey(of *object.Info, key *customerKey, source bool) (*sse.Settings, error) {
	s, err := sse.Parse(of.Encryption)
	if err != nil {
		return nil, err
	}
	customer := s != nil && s.Method == sse.Customer
	switch {
	case !customer && key != nil:
		return nil, fail("InvalidRequest", "The encryption parameters are not applicable to this object.")
	case customer && key == nil:
		return nil, fail("InvalidRequest", "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object.")
	case customer && source && !key.Fits(s.Proof):
		return nil, fail("InvalidRequest", mismatched)
	case customer && !key.Fits(s.Proof):
		return nil, fail("AccessDenied", "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key.")
	}
	return s, nil
}

func (c *call) decrypt(
	ctx context.Context, of *object.Info, in *bucket.Bucket, t metadata.Transform, size int64, key *customerKey, source bool,
) (object.Inverse, error) {
	s, err := checkCustomerKey(of, key, source)
	if err != nil {
		return nil, err
	}
	inverse, err := c.codec().Inverter(in, key.key()).Invert(ctx, of, t, size)
	if err != nil && s != nil {
		err = explainKMS(err, s.KeyID)
	}
	return inverse, err
}

// openSource sets the options that authorize and decrypt a copy's source. tags is true if the tags
// are copied too.
func (c *call) openSource(src *source, o *object.CopyOptions, tags bool) error {
	key, err := c.readCustomerKey(forSource, false)
	if err != nil {
		return err
	}
	o.SourceInvert = object.InverterFunc(func(ctx context.Context, of *object.Info, t metadata.Transform, size int64) (object.Inverse, error) {
		if err := src.check(c, of, tags); err != nil {
			return nil, err
		}
		return c.decrypt(ctx, of, &src.bucket, t, size, key, true)
	})
	o.CheckSource = func(i object.Info) error {
		err := src.check(c, &i, tags)
		if err == nil && (key != nil || len(i.Encryption) > 0) {
			_, err = checkCustomerKey(&i, key, true)
		}
		return err
	}
	return nil
}

// explainKMS converts an error from using the KMS key keyID into the corresponding AWS error.
func explainKMS(err error, keyID string) error {
	switch errs.KindOf(err) {
	case errs.NotFound:
		if _, ok := minioKeyName(keyID); ok {
			return fail("KMS.NotFoundException", "Key '"+keyID+"' does not exist. Key IDs of the form arn:aws:kms:NAME require --compat minio.").because(err)
		}
		return fail("KMS.NotFoundException", "Key '"+cmp.Or(keyID, defaultKey)+"' does not exist").because(err)
	case errs.Unavailable, errs.Timeout, errs.Busy, errs.Unknown:
		// The cause is hidden because it names the operator's services and users.
		return fail("ServiceUnavailable", "The encryption keys are temporarily unavailable.").because(err)
	}
	return err
}

// keyARN returns the ARN that responses carry for a key ID, as on AWS. An ID that is already an ARN
// is returned unchanged. Keys belong to the cluster, so the ARN names the bucket owner's account;
// requests accept it with any account.
func (c *call) keyARN(id string) string {
	if strings.HasPrefix(id, "arn:") {
		return id
	}
	account := ""
	if c.h.Accounts != nil {
		account = c.h.Accounts.AccountID(c.info.Owner)
	}
	return "arn:aws:kms:" + c.h.Region + ":" + account + ":key/" + strings.TrimPrefix(cmp.Or(id, defaultKey), "alias/")
}

// setEncryptionHeaders sets the response headers that describe an object's encryption.
func (c *call) setEncryptionHeaders(p *response, encryption []byte) *response {
	if len(encryption) == 0 {
		return p
	}
	s, err := sse.Parse(encryption)
	switch {
	case err != nil: // The error is reported when the data is read.
	case s.Method == sse.S3:
		p.set(sseHeader, bucket.AES256)
	case s.Method == sse.KMS:
		p.set(sseHeader, bucket.AWSKMS).set(sseKey, c.keyARN(s.KeyID))
		if s.BucketKey {
			p.set(sseBucket, "true")
		}
		p.setIfNotEmpty(sseText, c.r.Header.Get(sseText)) // only present on writes
	case c.customer != nil:
		p.set(forObject+customerHeaderInfix+"Algorithm", bucket.AES256).set(forObject+customerHeaderInfix+"Key-MD5", c.customer.md5)
	}
	return p
}

// uploadEncryption returns the value of an encryption header as implied by the settings of the
// request's multipart upload. Requests for individual parts do not send these headers, but must
// still satisfy policies that require encryption.
func (c *call) uploadEncryption(header string) string {
	id := c.query.get("uploadId")
	if id == "" || c.key == "" {
		return ""
	}
	up, err := c.h.Store.HeadUpload(c.ctx, c.info, c.key, id)
	if err != nil {
		return ""
	}
	s, err := sse.Parse(up.Encryption)
	switch {
	case err != nil || s == nil:
		return ""
	case header == strings.ToLower(sseHeader) && s.Method == sse.S3:
		return bucket.AES256
	case header == strings.ToLower(sseHeader) && s.Method == sse.KMS:
		return bucket.AWSKMS
	case header == strings.ToLower(sseKey) && s.Method == sse.KMS:
		return cmp.Or(s.KeyID, defaultKey)
	case header == customerHeaders[0] && s.Method == sse.Customer:
		return bucket.AES256
	}
	return ""
}
