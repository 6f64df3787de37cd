package s3api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/object"
)

// code is a row of the error table.
type code struct {
	status  int
	message string // default message
}

// codes lists all S3 error codes that this server returns. See
// https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html.
//
// AWS is never full, so two codes follow other object stores instead: InsufficientStorage (507) and
// QuotaExceeded (403). Clients do not retry them.
var codes = map[string]code{
	"AccessControlListNotSupported":     {400, "The bucket does not allow ACLs"},
	"AccessDenied":                      {403, "Access Denied"},
	"AccessForbidden":                   {403, "CORSResponse: CORS is not enabled for this bucket."},
	"AccountProblem":                    {403, "There is a problem with your account that prevents the operation from completing successfully."},
	"AnnotationLimitExceeded":           {400, "The object annotation count (1001) exceeds the limit (1000)."},
	"AnnotationNameTooLong":             {400, "Your annotation name is too long."},
	"AuthorizationHeaderMalformed":      {400, "The authorization header that you provided is not valid."},
	"AuthorizationQueryParametersError": {400, "The authorization query parameters that you provided are not valid."},
	"BadDigest":                         {400, "The Content-MD5 or checksum value that you specified did not match what the server received."},
	"BadRequest":                        {400, "Bad Request"},
	"BucketAlreadyExists":               {409, "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Select a different name and try again."},
	"BucketAlreadyOwnedByYou":           {409, "Your previous request to create the named bucket succeeded and you already own it."},
	"BucketNotEmpty":                    {409, "The bucket you tried to delete is not empty"},
	"ConditionalRequestConflict":        {409, "The conditional request cannot succeed due to a conflicting operation against this resource."},
	"EncryptionTypeMismatch": {400,
		"The existing object was created with a different encryption type. Subsequent write requests must " +
			"include the appropriate encryption parameters in the request or while creating the session."},
	"EntityTooLarge":                     {400, "Your proposed upload exceeds the maximum allowed object size."},
	"EntityTooSmall":                     {400, "Your proposed upload is smaller than the minimum allowed size"},
	"ExpiredToken":                       {400, "The provided token has expired."},
	"IllegalLocationConstraintException": {400, "The specified location-constraint is not valid for the region of this endpoint."},
	"IncompleteBody":                     {400, "You did not provide the number of bytes specified by the Content-Length HTTP header."},
	"InsufficientStorage": {507,
		"There is not enough free space to store this request safely. `ostraka doctor` lists the full drives. Delete unneeded objects " +
			"and their old versions, add drives and rebalance, or replace the full drives with larger ones. Deleted data is freed within minutes."},
	"InternalError":      {500, "We encountered an internal error. Please try again."},
	"InvalidAccessKeyId": {403, "The access key ID that you provided does not exist in our records."},
	"InvalidAnnotation":  {400, "Your annotation name contains invalid characters."},
	"InvalidArgument":    {400, "Invalid Argument"},
	"InvalidBucketAclWithBlockPublicAccessError": {400, "Bucket cannot have public ACLs set with BlockPublicAccess enabled"},
	"InvalidWriteOffset":                         {400, "The write offset value that you specified does not match the current object size."},
	"MalformedACLError":                          {400, "The XML you provided was not well-formed or did not validate against our published schema"},
	"MalformedPolicy":                            {400, "Policy has invalid syntax"},
	"TooManyParts":                               {400, "You have attempted to add more parts than are allowed for this object. Copy the object, and add more data to the copy."},
	"UnexpectedContent":                          {400, "This request does not support content"},
	"InvalidBucketAclWithObjectOwnership":        {400, "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting"},
	"InvalidBucketName":                          {400, "The specified bucket is not valid."},
	"InvalidBucketState":                         {409, "The request is not valid for the current state of the bucket."},
	"InvalidEncryptionAlgorithmError":            {400, "The Encryption request you specified is not valid. Supported value: AES256."},
	"KMS.NotFoundException":                      {400, "The key does not exist."},
	"InvalidDigest":                              {400, "The Content-MD5 or checksum value that you specified is not valid."},
	"InvalidLocationConstraint":                  {400, "The specified location-constraint is not valid"},
	"InvalidPart": {400,
		"One or more of the specified parts could not be found.  The part may not have been uploaded, or the " +
			"specified entity tag may not match the part's entity tag."},
	"InvalidPartNumber":                       {416, "The requested partnumber is not satisfiable"},
	"InvalidPartOrder":                        {400, "The list of parts was not in ascending order. Parts must be ordered by part number."},
	"InvalidPrefix":                           {400, "The annotation prefix you have provided is not valid."},
	"InvalidRange":                            {416, "The requested range is not satisfiable"},
	"InvalidRequest":                          {400, "Invalid Request"},
	"InvalidSecurity":                         {403, "The provided security credentials are not valid."},
	"InvalidStorageClass":                     {400, "The storage class you specified is not valid"},
	"InvalidChunkSizeError":                   {403, "Only the last chunk is allowed to have a size less than 8192 bytes"},
	"MalformedTrailerError":                   {400, "The request contained trailing data that was not well-formed or did not conform to our published schema."},
	"InvalidPolicyDocument":                   {400, "The content of the form does not meet the conditions specified in the policy document."},
	"InvalidTag":                              {400, "The tag provided was not a valid tag."},
	"IllegalVersioningConfigurationException": {400, "The versioning configuration specified in the request is not valid."},
	"InvalidTargetBucketForLogging":           {400, "The target bucket for logging does not exist"},
	"IdMismatch":                              {400, "Document ID does not match the specified configuration ID."},
	"InvalidConfigurationId":                  {400, "The specified configuration id is invalid."},
	"InvalidS3DestinationBucket":              {400, "Invalid bucket ARN."},
	"TooManyBuckets":                          {400, "You have attempted to create more buckets than allowed."},
	"TooManyConfigurations":                   {400, "You are attempting to create a new configuration but have already reached the 1,000-configuration limit."},
	"CrossLocationLoggingProhibitted":         {403, "Cross S3 location logging not allowed. "},
	"InvalidRedirectLocation":                 {400, "The website redirect location must have a prefix of 'http://' or 'https://' or '/'."},
	"InvalidToken":                            {400, "The provided token is malformed or otherwise not valid."},
	"InvalidURI":                              {400, "Couldn't parse the specified URI."},
	"KeyTooLongError":                         {400, "Your key is too long"},
	"MalformedXML":                            {400, "The XML you provided was not well-formed or did not validate against our published schema"},
	"MalformedPOSTRequest":                    {400, "The body of your POST request is not well-formed multipart/form-data."},
	"MaxMessageLengthExceeded":                {400, "Your request was too large."},
	"MaxPostPreDataLengthExceededError":       {400, "Your POST request fields preceding the upload file were too large."},
	"MetadataTooLarge":                        {400, "Your metadata headers exceed the maximum allowed metadata size"},
	"MethodNotAllowed":                        {405, "The specified method is not allowed against this resource."},
	"MissingContentLength":                    {411, "You must provide the Content-Length HTTP header."},
	"MissingRequestBodyError":                 {400, "Request Body is empty"},
	"MissingSecurityHeader":                   {400, "Your request was missing a required header."},
	"NoSuchAnnotation":                        {404, "The specified annotation does not exist."},
	"NoSuchBucket":                            {404, "The specified bucket does not exist"},
	"NoSuchKey":                               {404, "The specified key does not exist."},
	"NoSuchUpload":                            {404, "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed."},
	"NoSuchVersion":                           {404, "The specified version does not exist."},
	"NotImplemented":                          {501, "A header or query you provided implies functionality that is not implemented."},
	"NotModified":                             {304, "Not Modified"},
	"NotSignedUp":                             {403, "Your account is not signed up."},
	"OperationAborted":                        {409, "A conflicting conditional operation is currently in progress against this resource. Try again."},
	"PreconditionFailed":                      {412, "At least one of the pre-conditions you specified did not hold"},
	"QuotaExceeded":                           {403, "The request would exceed the quota."},
	"ReplicaClockSkew":                        {503, "The replica is dated in the future. Check both sites for clock skew."},
	"ReplicaConflict":                         {409, "The replica conflicts with a different version that the destination already has."},
	"RequestHeaderSectionTooLarge":            {400, "Your request header section exceeds the maximum allowed request header section size."},
	"RequestTimeTooSkewed":                    {403, "The difference between the request time and the server's time is too large."},
	"RequestTimeout":                          {400, "Your socket connection to the server was not read from or written to within the timeout period."},
	"ServiceUnavailable":                      {503, "Service is unable to handle request."},
	"SignatureDoesNotMatch":                   {403, "The request signature we calculated does not match the signature you provided. Check your key and signing method."},
	"SlowDown":                                {503, "Please reduce your request rate."},
	"UnresolvableGrantByEmailAddress":         {400, "The email address you provided does not match any account on record."},
	"UnsupportedMediaType":                    {415, "The request payload contains an unsupported media type. The annotation payload must be valid UTF-8 encoded text."},
	"UserAnnotationNameMustBeSpecified":       {400, "You must specify a user annotation name."},
	"XAmzContentChecksumMismatch":             {400, "The provided 'x-amz-checksum' header or trailer does not match what was computed."},
	"XAmzContentSHA256Mismatch":               {400, "The provided 'x-amz-content-sha256' header does not match what was computed."},

	// Missing configurations; see bucket_config_absent.go.
	"NoSuchBucketPolicy":                             {404, "The bucket policy does not exist"},
	"NoSuchCORSConfiguration":                        {404, "The CORS configuration does not exist"},
	"NoSuchPublicAccessBlockConfiguration":           {404, "The public access block configuration was not found"},
	"OwnershipControlsNotFoundError":                 {404, "The bucket ownership controls were not found"},
	"NoSuchConfiguration":                            {404, "The specified configuration does not exist."},
	"NoSuchLifecycleConfiguration":                   {404, "The lifecycle configuration does not exist"},
	"NoSuchObjectLockConfiguration":                  {404, "The specified object does not have a ObjectLock configuration"},
	"NoSuchTagSet":                                   {404, "The TagSet does not exist"},
	"NoSuchWebsiteConfiguration":                     {404, "The specified bucket does not have a website configuration"},
	"MetadataConfigurationNotFound":                  {404, "The metadata configuration was not found"},
	"ObjectLockConfigurationNotFoundError":           {404, "Object Lock configuration does not exist for this bucket"},
	"ReplicationConfigurationNotFoundError":          {404, "The replication configuration was not found"},
	"ServerSideEncryptionConfigurationNotFoundError": {404, "The server side encryption configuration was not found"},
	"InvalidBucketOwnerAWSAccountID":                 {400, "The value of the expected bucket owner parameter must be an AWS Account ID"},
}

// field is an additional XML element of an error, or a header.
type field struct{ name, value string }

// failure is an S3 error response: a code from the table, with details.
type failure struct {
	code    string
	message string
	extras  []field // further elements of the XML, in order
	headers []field
	status  int   // if 0, the code's default status
	cause   error // for the log; never shown
	// expected marks a 5xx response that is not a fault of the server, and is therefore not logged.
	expected bool
}

// fail returns a failure with a code from the table. An empty message selects the code's default.
func fail(code, message string) *failure { return &failure{code: code, message: message} }

func (f *failure) with(name, value string) *failure {
	f.extras = append(f.extras, field{name, value})
	return f
}

// withText adds an element to the error, as the with method does, for a value that came from the
// client. It omits values that are long or contain control characters.
func (f *failure) withText(name, value string) *failure {
	if len(value) > 512 || strings.ContainsFunc(value, unicode.IsControl) {
		return f
	}
	return f.with(name, value)
}

func (f *failure) header(name, value string) *failure {
	f.headers = append(f.headers, field{name, value})
	return f
}

func (f *failure) because(err error) *failure {
	f.cause = err
	return f
}

// Error returns a description for the log, which includes the cause.
func (f *failure) Error() string {
	s := f.code + ": " + f.text()
	if f.code == "NotImplemented" {
		for _, e := range f.extras {
			s += " " + e.name + "=" + e.value
		}
	}
	if f.cause != nil && !strings.Contains(s, f.cause.Error()) { // Some messages already quote their cause.
		s = strings.TrimSuffix(s, ".") + ": " + f.cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (f *failure) Unwrap() error { return f.cause }

func (f *failure) text() string {
	if f.message != "" {
		return f.message
	}
	return codes[f.code].message
}

func (f *failure) httpStatus() int {
	if f.status != 0 {
		return f.status
	}
	if c, ok := codes[f.code]; ok {
		return c.status
	}
	return http.StatusInternalServerError
}

// invalid returns an InvalidArgument error for one argument.
func invalid(name, value, message string) *failure {
	return fail("InvalidArgument", message).with("ArgumentName", name).with("ArgumentValue", value)
}

// kindCodes maps error kinds to S3 codes, for errors without a more specific reason. Unknown is
// reported like Unavailable, because the client should retry in both cases.
var kindCodes = map[errs.Kind]string{
	errs.Internal:     "InternalError",
	errs.Invalid:      "InvalidRequest",
	errs.NotFound:     "NoSuchKey",
	errs.Exists:       "OperationAborted",
	errs.Precondition: "PreconditionFailed",
	errs.Denied:       "AccessDenied",
	errs.Unavailable:  "SlowDown",
	errs.Unknown:      "SlowDown",
	errs.Conflict:     "OperationAborted",
	errs.Stale:        "SlowDown",
	errs.Behind:       "SlowDown",
	errs.Corrupt:      "InternalError",
	errs.Full:         "InsufficientStorage",
	errs.Drive:        "SlowDown",
	errs.Unsupported:  "NotImplemented",
	errs.Timeout:      "SlowDown",
	errs.Canceled:     "RequestTimeout",
	errs.Busy:         "SlowDown",
	errs.Incomplete:   "IncompleteBody",
}

// explain converts any error into the failure that is sent to the client.
func (h *Handler) explain(c *call, err error) *failure {
	if errors.Is(err, httpfront.ErrStalled) {
		return fail("RequestTimeout", "").because(err) // Clients retry it, unlike IncompleteBody.
	}
	if _, isFailure := err.(*failure); !isFailure && errs.Is(err, errs.Unknown) {
		// The write may still take effect, so its cause must not become a definite error such as 404.
		return fail("SlowDown", outage(err)).because(err)
	}
	var f *failure
	if errors.As(err, &f) {
		return f
	}
	if f := authFailure(err); f != nil {
		return f.because(err)
	}
	if errors.Is(err, budget.ErrExhausted) {
		f := fail("SlowDown", outage(err)).because(err)
		f.expected = true // The server logs a summary instead.
		return f
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fail("MaxMessageLengthExceeded", "").because(err)
	}
	if limit, ok := errors.AsType[*cluster.LimitError](err); ok {
		if limit.Buckets {
			return fail("TooManyBuckets", errs.Public(limit)).because(err)
		}
		return fail("QuotaExceeded", errs.Public(limit)).because(err)
	}
	if of, ok := errors.AsType[*object.Failure](err); ok {
		return c.explainObject(of).because(err)
	}
	if reason, ok := errors.AsType[*object.Reason](err); ok {
		return c.explainObject(&object.Failure{Reason: reason}).because(err)
	}
	if errors.Is(err, object.ErrReplaced) {
		f := fail("SlowDown", "The object was overwritten or deleted while it was being read. Please try again.")
		f.expected = true
		return f.because(err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fail("SlowDown", outage(errs.As("s3api", errs.Timeout, err))).because(err)
	}
	var shards *erasure.ShardsError
	if errs.KindOf(err) == errs.Corrupt && errors.As(err, &shards) {
		return fail("InternalError", "The object's data cannot be read, because too many of its shards are lost or damaged. "+
			"An operator can list the affected objects with `ostraka admin lost list --verify`.").because(err)
	}
	return fail(kindCodes[errs.KindOf(err)], outage(err)).because(err)
}

// explainObject converts a failure of package object into an S3 error with its details.
func (c *call) explainObject(of *object.Failure) *failure {
	name := of.Reason.Name()
	if _, known := codes[name]; !known {
		return fail("InternalError", "")
	}
	f := fail(name, "")
	bucket, key := cmp.Or(of.Bucket, c.bucket), cmp.Or(of.Key, c.key)
	switch of.Reason {
	case object.ErrBucketNotEmpty:
		if c.info.Versioning != object.Unversioned {
			f.message = "The bucket you tried to delete is not empty. You must delete all versions in the bucket."
		}
		return f.with("BucketName", bucket)
	case object.ErrInvalidBucketState:
		if c.info.ObjectLock {
			f.message = "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
		} else if c.info.Config.Replication() != nil {
			f.message = "A replication configuration is present on this bucket, so you cannot change the versioning state. " +
				"To change the versioning state, first delete the replication configuration."
		}
		return f
	case object.ErrBucketDeleting:
		f.message = "A bucket with this name is being deleted. Try again later."
		return f.with("BucketName", bucket)
	case object.ErrNoSuchBucket, object.ErrBucketExists, object.ErrBucketOwned, object.ErrInvalidBucketName:
		return f.with("BucketName", bucket)
	case object.ErrNoSuchKey:
		f.with("Key", key)
	case object.ErrNoSuchAnnotation:
		f.with("AnnotationName", c.query.get("annotationName"))
	case object.ErrAnnotationLimit, object.ErrAnnotationText:
	case object.ErrNoSuchVersion:
		f.with("Key", key).with("VersionId", of.VersionID)
	case object.ErrInvalidVersionID:
		// Other object stores use UUIDs as version IDs, so report a UUID as a missing version
		// rather than as an invalid ID.
		if id := c.query.get("versionId"); isUUID(id) {
			return fail("NoSuchVersion", "").with("Key", key).with("VersionId", id)
		}
		if c.op.name == "DeleteObjects" {
			return fail("NoSuchVersion", "").with("Key", key).with("VersionId", of.VersionID)
		}
		return invalid("versionId", c.query.get("versionId"), "Invalid version id specified")
	case object.ErrNoSuchUpload:
		return f.with("UploadId", of.UploadID)
	case object.ErrUploadMarker:
		return invalid("upload-id-marker", of.UploadID, of.Reason.Error())
	case object.ErrMethodNotAllowed:
		f.with("Method", c.r.Method).with("ResourceType", "DeleteMarker").header("Allow", "DELETE")
	case object.ErrKeyTooLong:
		f.with("Size", strconv.Itoa(len(key))).with("MaxSizeAllowed", strconv.Itoa(object.MaxKeyLen))
	case object.ErrInvalidRange:
		f.with("RangeRequested", c.r.Header.Get("Range")).with("ActualObjectSize", strconv.FormatInt(of.Size, 10)).
			header("Content-Range", "bytes */"+strconv.FormatInt(of.Size, 10))
	case object.ErrInvalidPartNumber:
		f.with("PartNumberRequested", c.query.get("partNumber")).with("ActualPartCount", strconv.Itoa(max(of.PartNumber, 1)))
	case object.ErrInvalidPart:
		f.with("UploadId", c.query.get("uploadId")).with("PartNumber", strconv.Itoa(of.PartNumber)).with("ETag", of.ETag)
	case object.ErrInvalidPartOrder:
		f.with("UploadId", c.query.get("uploadId"))
	case object.ErrNoPartChecksum:
		f.message = "The upload was created using a " + lowerName(of.Algorithm) + " checksum. The complete request must include the checksum for each part. " +
			"It was missing for part " + strconv.Itoa(of.PartNumber) + " in the request."
	case object.ErrPartDigest:
		f.message = "The " + lowerName(of.Algorithm) + " you specified for part " + strconv.Itoa(of.PartNumber) + " did not match what we received."
	case object.ErrChecksumMode:
		mode := cmp.Or(of.ChecksumType.String(), "null")
		f.message = "The upload was created using the " + mode + " checksum mode. The complete request must use the same checksum mode."
	case object.ErrObjectSize:
		f.message = "The provided 'x-amz-mp-object-size' header value " + c.r.Header.Get("X-Amz-Mp-Object-Size") + " does not match what was computed: " + strconv.FormatInt(of.Size, 10)
	case object.ErrWrittenSinceUpload:
		f.with("Condition", c.conditionOf(of)).with("Key", key)
	case object.ErrEntityTooSmall:
		f.with("ProposedSize", strconv.FormatInt(of.Size, 10)).with("MinSizeAllowed", strconv.Itoa(object.MinPartSize)).
			with("PartNumber", strconv.Itoa(of.PartNumber)).with("ETag", of.ETag)
	case object.ErrEntityTooLarge:
		f.with("MaxSizeAllowed", strconv.FormatInt(object.MaxPutSize, 10))
	case object.ErrPrecondition:
		f.with("Condition", c.conditionOf(of))
	case object.ErrBadDigest:
		if of.Algorithm != checksum.None {
			f.message = "The " + lowerName(of.Algorithm) + " you specified did not match the calculated checksum."
		}
	case object.ErrPastRetention:
		f.message = errPastLock
	case object.ErrLocked:
		f.message = c.lockMessage(of)
	case object.ErrNotModified:
		if of.Info != nil {
			f.headers = append(f.headers, notModifiedHeaders(of.Info)...)
		}
	default:
		f.message = of.Error() + "."
	}
	if of.DeleteMarker {
		f.header("X-Amz-Delete-Marker", "true")
		if of.VersionID != "" {
			f.header("X-Amz-Version-Id", of.VersionID)
		}
		if !of.ModTime.IsZero() && of.Reason == object.ErrMethodNotAllowed {
			f.header("Last-Modified", of.ModTime.UTC().Format(http.TimeFormat))
		}
	}
	return f
}

// authFailure converts an *auth.Error into a failure. It returns nil for other errors.
func authFailure(err error) *failure {
	var e *auth.Error
	if !errors.As(err, &e) {
		return nil
	}
	name, ok := reasonCodes[e.Reason]
	if !ok {
		name = "AccessDenied"
	}
	f := fail(name, errs.Public(e))
	switch e.Reason {
	case auth.ReasonSignatureDoesNotMatch:
		f.message = ""
		f.with("AWSAccessKeyId", e.AccessKeyID).with("StringToSign", e.StringToSign).with("SignatureProvided", e.SignatureProvided).
			with("StringToSignBytes", hexBytes(e.StringToSign))
		if e.CanonicalRequest != "" {
			f.with("CanonicalRequest", e.CanonicalRequest).with("CanonicalRequestBytes", hexBytes(e.CanonicalRequest))
		}
	case auth.ReasonInvalidArgument:
		if e.Field != "" {
			f.extras = append(f.extras, field{"ArgumentName", e.Field}, field{"ArgumentValue", ""})
		}
	case auth.ReasonInvalidAccessKeyID:
		if !e.KeyExpired {
			f.message = ""
		}
		f.extras = append(f.extras, field{"AWSAccessKeyId", e.AccessKeyID})
	case auth.ReasonHeadersNotSigned:
		f.extras = append(f.extras, field{"HeadersNotSigned", strings.Join(e.Headers, ", ")})
	case auth.ReasonExpired:
		if e.Life > 0 {
			f.with("X-Amz-Expires", strconv.FormatInt(int64(e.Life/time.Second), 10))
		}
		if !e.Expires.IsZero() {
			f.with("Expires", e.Expires.UTC().Format(time.RFC3339)).with("ServerTime", e.ServerTime.UTC().Format(time.RFC3339))
		}
	case auth.ReasonRequestTimeTooSkewed:
		f.with("RequestTime", e.RequestTime.UTC().Format("20060102T150405Z")).with("ServerTime", e.ServerTime.UTC().Format(time.RFC3339)).
			with("MaxAllowedSkewMilliseconds", strconv.FormatInt(e.MaxSkew.Milliseconds(), 10))
	}
	if e.Region != "" {
		f.extras = append(f.extras, field{"Region", e.Region})
	}
	return f
}

// lowerName returns the lowercase name of a checksum algorithm, as used in error messages.
func lowerName(a checksum.Algorithm) string { return strings.ToLower(a.String()) }

// hexBytes shows the bytes of a text in hexadecimal, so that invisible differences can be seen.
func hexBytes(s string) string { return fmt.Sprintf("% x", s) }

// conditionOf returns its best guess at the conditional header that failed. A failed If-None-Match
// implies an existing object, but a failed If-Match does not.
func (c *call) conditionOf(of *object.Failure) string {
	if of.UploadIf != nil {
		if of.UploadIf.IfMatch != nil {
			return "If-Match"
		}
		return "If-None-Match"
	}
	if of.Bucket != "" && (of.Bucket != c.bucket || of.Key != c.key) || c.r.Header.Get("If-Match") == "" && c.r.Header.Get("If-None-Match") == "" && c.r.Header.Get("If-Unmodified-Since") == "" {
		for _, n := range []string{"If-Match", "If-Unmodified-Since", "If-None-Match", "If-Modified-Since"} {
			if c.r.Header.Get("X-Amz-Copy-Source-"+n) != "" {
				return "x-amz-copy-source-" + n
			}
		}
	}
	for _, n := range []string{"If-Match", "If-Unmodified-Since", "If-None-Match", "If-Modified-Since", "X-Amz-If-Match-Last-Modified-Time", "X-Amz-If-Match-Size", "X-Amz-Object-If-Match"} {
		if c.r.Header.Get(n) != "" {
			return n
		}
	}
	return "If-Match"
}
