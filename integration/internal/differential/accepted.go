package differential

import (
	"fmt"
	"strings"
)

// Table returns the accepted differences as the Markdown table that the manual must contain.
func Table() string {
	var b strings.Builder
	b.WriteString("| Request | Behavior | Reason |\n| --- | --- | --- |\n")
	for _, d := range acceptedDifferences {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", d.request, d.behavior, d.reason)
	}
	return b.String()
}

// basicUsers matches the callers that have no permission for tags, ACLs or Object Lock.
const basicUsers = "user:(anonymous|basic|folder|readonly|writeonly)"

// acceptedDifferences is the only list of the differences that may remain. An entry without rules
// describes a request that the comparison does not send.
var acceptedDifferences = []acceptedDifference{
	{
		request:  "An unsigned `x-amz-*` header, unless a presigned PUT has the same value in its query",
		behavior: "Rejected. `x-amz-content-sha256` is exempt.",
		reason:   "The signer has not authorized the header.",
		rules: []rule{
			on(".*", "signature:metadata-unsigned").rejects("403.*"),
		},
	},
	{
		request:  "A Signature Version 4 `Authorization` header without `x-amz-content-sha256`",
		behavior: "Rejected.",
		reason:   "The server must know the body's hash before it reads the body.",
		rules: []rule{
			on(".*", "signature:hash-missing").rejects("400.*"),
		},
	},
	{
		request:  "A Signature Version 2 presigned URL",
		behavior: "Has [the same limits](s3-compatibility.md#signature-version-2-presigned-urls) as in the default mode.",
		reason:   "The signature covers only a part of the request.",
		rules: []rule{
			on(".*", "signature:v2-presigned").rejects("40[03].*"),
		},
	},
	{
		request:  "A Version 2 signature that omits a subresource, such as `policyStatus`",
		behavior: "Rejected.",
		reason:   "Adding the parameter would turn a signed request into another operation.",
		rules: []rule{
			on(".*", "signature:v2-without-subresource").rejects("403.*"),
		},
	},
	{
		request:  "A request other than a download with `Authorization: Bearer`",
		behavior: "Rejected.",
		reason:   "The token cannot be verified.",
		rules: []rule{
			on(".*", "signature:bearer").rejects("400.*"),
		},
	},
	{
		request:  "A user's request that only the bucket's public policy allows",
		behavior: "Succeeds.",
		reason:   "The same request succeeds on MinIO without a signature.",
		rules: []rule{
			on(".*", "user:.*").servesAsPublic(),
		},
	},
	{
		request:  "An anonymous download with any other `response-*` value",
		behavior: "Rejected. Use a presigned URL.",
		reason:   "A link could turn an upload into a page.",
		rules: []rule{
			on("(Get|Head)Object", "response-.*", "user:anonymous").rejects("400.*"),
		},
	},
	{
		request:  "An anonymous request for a bucket's policy",
		behavior: "Rejected, even if the policy allows it.",
		reason:   "AWS does the same.",
		rules: []rule{
			on("GetBucketPolicy", "user:anonymous").rejects("405.*"),
		},
	},
	{
		request:  "A read of a bucket's setting by a user whose policy names only `BUCKET/*`",
		behavior: "Denied. Add the resource `BUCKET`.",
		reason:   "The pattern matches only objects.",
		rules: []rule{
			on("GetBucket.*|GetObjectLockConfiguration|HeadBucket|List.*|(Put|Create|Delete)Bucket.*", "user:objects").rejects("403.*"),
		},
	},
	{
		request: "Clearing a retention, setting or clearing a legal hold, or reading the attributes of a version or " +
			"of a key with a leading slash, without the permission",
		behavior: "Denied.",
		reason:   "MinIO serves these requests although the policy does not allow them.",
		rules: []rule{
			on("PutObjectRetention", "retention:cleared", basicUsers).rejects("403.*"),
			on(".*", "hold:(ON|OFF)", basicUsers).rejects("403.*"),
			on("GetObjectAttributes", "key:leading-slash|version:.+", "user:nosecrets").rejects("403.*"),
		},
	},
	{
		request:  "A deletion with `x-amz-bypass-governance-retention: true` in a bucket with Object Lock, without `s3:BypassGovernanceRetention`",
		behavior: "Denied, even if no retention applies. Omit the header.",
		reason:   "The caller may not bypass a retention.",
		rules: []rule{
			on("DeleteObject", "bypass:true", "bucket:locked", basicUsers).rejects("403.*"),
			on("DeleteObjects", "bypass:true", "bucket:locked", basicUsers).rejectsEntries("AccessDenied"),
		},
	},
	{
		request: "An unsupported header that could change the request's meaning, such as tags on CreateBucket, a lock on " +
			"CompleteMultipartUpload, or encryption on a part of an unencrypted upload",
		behavior: "Rejected. The error names the header.",
		reason:   "The client would believe that the header has taken effect.",
		rules: []rule{
			on("CreateBucket|PutBucketVersioning", "stray:.*").rejects("(400|501).*"),
			on("UploadPart.*|CompleteMultipartUpload|PutObjectTagging", "stray:(encryption|hold|tags)").rejects("(400|501).*"),
			on(".*", "meta:minio|minio-header").rejects("501.*"),
			on("PutObject", "in-query:(acl|class|meta|tags)").rejects("501.*"),
			on("PutBucketVersioning", "exclude-folders:.*|mfa:").rejects("501.*"),
		},
	},
	{
		request:  "An unknown parameter without a value, in a write or a deletion",
		behavior: "Rejected.",
		reason:   "It may name a subresource.",
		rules: []rule{
			on("(Put|Copy|Delete|Create|Upload|Complete|Abort).*", "parameter:no-value").rejects("501.*"),
		},
	},
	{
		request: "An invalid value in a parameter, a header or an XML document, such as an empty `partNumber`, a repeated element " +
			"or a tag that starts with `aws:`",
		behavior: "Rejected.",
		reason:   "The intended value is unknown.",
		rules: []rule{
			on(".*", "version:twice|part:|redirect:b|lock:lower|hold:on|ownership:|tags:aws-prefix|max:9223372036854775807").rejects("400.*"),
			on("PutObject", "version:null").rejects("400.*"),
			on("CopyObject|UploadPartCopy", "source:two-slashes", "key:longest").rejects("400 KeyTooLongError"),
			on("CopyObject", "tags:.*").rejects("400.*"),
			on("PutObjectAcl|CreateBucket", "acl:.*|stray:acl", "ownership:BucketOwnerEnforced").rejects("400.*"),
			on("ListObjects.*", "fetch-owner:(1|True)|list-type:1?").rejects("(400|501).*"),
			on("DeleteObjects", "entry:class|root-name|keys:empty").rejects("400 MalformedXML"),
			// Each part then has two checksum elements.
			on("CompleteMultipartUpload", "entry:empty-checksum", "begun-algorithm:.+").rejects("400 MalformedXML"),
			on("Put.*Tagging", "tags:no-value").rejects("400 MalformedXML"),
			on("(Get|Head)Object", "part:[12]").rejects("416.*"),
		},
	},
	{
		request: "A wrong or missing checksum, a wrong `x-amz-content-sha256` in an anonymous upload, a wrong `x-amz-mp-object-size`, " +
			"or a streamed upload without its last chunk",
		behavior: "Rejected.",
		reason:   "The request may be damaged.",
		rules: []rule{
			on(".*", "md5:wrong|size:wrong|payload:(algorithm-only|crc32-empty|chunks-unfinished)").rejects("400.*"),
			on(".*", "payload:hash-wrong", "user:anonymous").rejects("400 XAmzContentSHA256Mismatch"),
		},
	},
	{
		request:  "A streamed upload with more than 65,536 chunks",
		behavior: "Rejected, unless it has at least 32 bytes of data for each further chunk.",
		reason:   "Each chunk costs CPU time.",
		rules: []rule{
			on(".*", "payload:chunks-too-many").rejects("403 InvalidChunkSizeError"),
		},
	},
	{
		request:  "PutObject with `x-amz-meta-snowball-auto-extract: true`",
		behavior: "Rejected. Objects that have this metadata can still be copied, imported and replicated.",
		reason:   "Ostraka does not extract archives.",
		rules: []rule{
			on("PutObject", "payload:archive").rejects("501.*"),
		},
	},
	{
		request:  "A write with a condition that MinIO ignores, such as `If-Match` on a deletion or for a missing key",
		behavior: "Fails if the condition is false or unsupported.",
		reason:   "Ignoring it could overwrite or delete data.",
		rules: []rule{
			on("(Put|Copy|Delete)Object|(Create|Complete)MultipartUpload|UploadPartCopy", "(source-)?if-.*").rejects("(404 NoSuchKey|412|501).*"),
			on("CompleteMultipartUpload", "begun-if-.*").rejects("(404 NoSuchKey|412).*"),
			on("DeleteObjects", "entry:(etag|size)").rejectsEntries("PreconditionFailed|NoSuchKey|NoSuchVersion|AccessDenied"),
		},
	},
	{
		request:  "A download with several conditions, a list of ETags, a weak ETag, `If-Range`, or a date in the future or in another time zone",
		behavior: "The condition is evaluated, but a date in the future is ignored.",
		reason:   "AWS does the same.",
		rules: []rule{
			on("(Get|Head)Object", "if-(none-)?match:(list|weak)").servesLike("same"),
			on("(Get|Head)Object", "if-(none-)?match:quoted-any").servesLike("any"),
			on("(Get|Head)Object", "if-modified-since:same-offset").servesLike("same"),
			on("(Get|Head)Object", "if-unmodified-since:earlier-utc").servesLike("earlier"),
			on("(Get|Head)Object", "if-unmodified-since:earlier-utc").rejects("412.*"),
			on("(Get|Head)Object", "if-modified-since:future|range:if-other").servesPlainly(),
			// The condition has the current ETag, so it is false for a version with another one.
			on("(Get|Head)Object", "range:if-same", "other-etag").servesPlainly(),
			on("(Get|Head)Object", "if-match:other|if-unmodified-since:earlier.*", "if-(none-match|modified-since):.+").rejects("412.*"),
			on("(Get|Head)Object", "if-unmodified-since:.+", "if-match:.+").servesPlainly(),
			on("(Get|Head)Object", "if-modified-since:.+", "if-none-match:.+").servesPlainly(),
		},
	},
	{
		request:  "A range that ends before its start or beyond 2⁶³, or a suffix of an empty object",
		behavior: "The first and the last return the whole object with 200. A large end means the end of the object.",
		reason:   "RFC 9110 allows these responses.",
		rules: []rule{
			on("(Get|Head)Object", "range:bytes=5-2").servesPlainly(),
			on("(Get|Head)Object", "range:bytes=0-18446744073709551615").servesLike("bytes=0-"),
			on("(Get|Head)Object", `range:bytes=-\d+`).ifMinIOHas("content-range", "bytes 0--1/0").servesPlainly(),
			on("(Get|Head)Object", "range:.+|part:.+", "if-(none-match|modified-since):.+").servesPlainly(),
		},
	},
	{
		request: "A request that MinIO rejects for its form, such as one with an empty header, a tag with an accent, the storage class " +
			"`GLACIER`, or a part without its checksum",
		behavior: "Succeeds with the same permissions as the regular form.",
		reason:   "Its meaning is clear.",
		rules: []rule{
			on(".*", "encryption:(empty-key)?|hold:|lock:|prolog:latin-1|md5:none|attributes:spaced|checksum:none").servesPlainly(),
			on(".*", "meta:20(28|39)|tags:(raw-)?accent").servesPlainly(),
			on(".*", "class:GLACIER").servesLike("STANDARD"),
			on("CopyObject", "redirect:/b|class:STANDARD", "onto-itself").servesLike("class:REDUCED_REDUNDANCY"),
			on("(Get|Head)Object", "range:.+", "part:.+").servesPlainly(),
			on("UploadPartCopy", "range:|source:(two-slashes|slash-encoded)").servesPlainly(),
			on("CreateMultipartUpload", "type:multipart/form-data").servesPlainly(),
			on("CompleteMultipartUpload", "payload:http-chunks").servesPlainly(),
			on("PutObject(Retention|LegalHold)", "root-name").servesPlainly(),
			on(".*", "(begun-)?class:GLACIER").differs("then x-amz-storage-class", ".*", "GLACIER_IR"),
			on(".*", "(begun-)?meta:20(28|39)").differs("then x-amz-meta-file_name", "", "v+"),
			on(".*", "(begun-)?tags:(raw-)?accent").differs("then (setting )?tags", ".*", ".=\u00e9"),
			on(".*", "begun-type:multipart/form-data").differs("then content-type", ".*", "multipart/form-data"),
		},
	},
	{
		request:  "A copy source with a `?` or `#` that is not encoded",
		behavior: "The character is part of the key.",
		reason:   "MinIO cuts the key there, and can copy the wrong object.",
		rules: []rule{
			on("CopyObject|UploadPartCopy", "source:raw-(hash|question)").servesPlainly(),
		},
	},
	{
		request:  "UploadPartCopy from a key that ends with `/`",
		behavior: "Copies the data.",
		reason:   "MinIO rejects the name, although CopyObject accepts it.",
		rules: []rule{
			on("UploadPartCopy", "key:folder").copiesCorrectly("400 XMinioInvalidObjectName"),
		},
	},
	{
		request:  "PutObjectAcl with a public ACL",
		behavior: "Succeeds, but [grants nothing](#acls).",
		reason:   "AWS does the same with `IgnorePublicAcls`.",
		rules: []rule{
			on("PutObjectAcl", "acl:public-read").servesPlainly(),
		},
	},
	{
		request:  "An ACL request with a `versionId`",
		behavior: "Applies to that version, and fails if it does not exist.",
		reason:   "MinIO ignores the parameter.",
		rules: []rule{
			on("(Get|Put)ObjectAcl", "version:.+").rejects("40[04].*"),
		},
	},
	{
		request:  "A listing whose prefix starts with `/` or contains `//` or `./`, or whose marker is outside its prefix or in a folder",
		behavior: "Returns the keys that match.",
		reason:   "MinIO fails, or returns other entries than S3 defines.",
		rules: []rule{
			on("ListObject.*").listsCorrectly("200|400 XMinioInvalid.*|501 NotImplemented"),
			on("ListObject.*").differs("has owner", ".+", ""), // The entries are checked separately.
			on("ListObject.*").differs("has owner", "", ".+"),
		},
	},
	{
		request:  "A deletion of a missing or deleted key in a versioned bucket",
		behavior: "Adds a delete marker, unless versioning is suspended and the key has a marker with an ID.",
		reason:   "AWS adds a marker too, but that could replace a null version.",
		rules: []rule{
			on("DeleteObjects?").differs("(then )+history", ".*", "DeleteMarker.*"),
			on("DeleteObjects?").differs("x-amz-delete-marker|Deleted/DeleteMarker(VersionId)?", ".*", ".+"),
			on("DeleteObjects?", "bucket:toggled").differs("x-amz-(delete-marker|version-id)|Deleted/DeleteMarker(VersionId)?", ".+", ""),
			on("DeleteObjects?", "bucket:toggled").keepsMoreVersions(),
		},
	},
	{
		request:  "A deletion while versioning is suspended, if the key has an older delete marker whose version ID is `null`",
		behavior: "A new marker replaces that one and hides the object. All versions remain.",
		reason:   "MinIO reports success, but the object stays readable.",
		rules: []rule{
			on("DeleteObjects?", "bucket:toggled").renewsNullMarker(),
		},
	},
	{
		request:  "A deletion of the delete marker whose version ID is `null`",
		behavior: "Removes the marker.",
		reason:   "MinIO can report success and keep it.",
		rules: []rule{
			on("DeleteObjects?", "version:(known-.|null)").removesNullMarker(),
		},
	},
	{
		request:  "A write of a key that ends with `/` in a versioned bucket, or a copy onto itself while versioning is suspended",
		behavior: "Creates a version, as for any other write. The copy gets a version ID if it would otherwise replace an older null version.",
		reason:   "AWS creates a version too. MinIO changes the existing version instead.",
		rules: []rule{
			on(".*", "key:folder").keepsMoreVersions(),
			on(".*", "key:folder").differs("(then )+history|x-amz-version-id", ".*", ".+"),
			on(".*", "onto-folder").keepsMoreVersions(),
			on(".*", "onto-folder").differs("(then )+history|x-amz-version-id", ".*", ".+"),
			on(".*", "onto-itself", "bucket:toggled").keepsMoreVersions(),
			on(".*", "onto-itself", "bucket:toggled").differs("(then )+history|x-amz-version-id", ".*", ".+"),
		},
	},
	{
		request:  "An upload with a website redirect, an irregular `Expires`, or the form field `x-amz-tagging`; a copy of an object with `Expires`",
		behavior: "The object has the value.",
		reason:   "MinIO drops it without an error.",
		rules: []rule{
			on(".*", "(begun-)?expires:(iso|offset|zero)").differs("then expires", "", ".+"),
			on(".*", "(begun-)?redirect:/b").differs("then x-amz-website-redirect-location", "", "/b"),
			on("PostObject", "tags:header").differs("then tags", "", "a=b"),
			on("CopyObject").differs("then expires", "", ".+"),
		},
	},
	{
		request:  "A copy without a storage class",
		behavior: "The copy has the class `STANDARD`.",
		reason:   "AWS does the same, and no class is more durable.",
		rules: []rule{
			on("CopyObject").differs("then x-amz-storage-class", "REDUCED_REDUNDANCY", ""),
		},
	},
	{
		request:  "GetBucketPolicyStatus",
		behavior: "`IsPublic` is true if the policy has any public grant.",
		reason:   "MinIO reports false for such buckets.",
		rules: []rule{
			on("GetBucketPolicyStatus").differs("IsPublic", "false", "true"),
		},
	},
	{
		request:  "A retention date with a fraction of a second",
		behavior: "Rounded up to a second.",
		reason:   "The lock never ends earlier than requested.",
		rules: []rule{
			on("PutObjectRetention", "retention:milliseconds").differs("then x-amz-object-lock-retain-until-date", ".*123Z", ".*000Z"),
		},
	},
	{
		request:  "A copy of an object onto itself",
		behavior: "The object can keep its multipart ETag. An empty `Content-Type` becomes the type of the extension.",
		reason:   "The data does not change, and every object has a type.",
		rules: []rule{
			on("CopyObject", "onto-itself").differs("ETag|(then )?etag", ".+", `".*-[0-9]+"`),
			on("CopyObject", "onto-itself").differs("ETag|(then )?etag", `".*-[0-9]+"`, ".+"),
			on("CopyObject", "onto-itself", "type:").differs("then content-type", "", ".+"),
		},
	},
	{
		request:  "A download with an empty `response-content-type`",
		behavior: "The response has the object's type.",
		reason:   "Without a type, browsers would guess one.",
		rules: []rule{
			on("(Get|Head)Object", "response-type:").differs("content-type", "", ".+"),
		},
	},
	{
		request:  "A POST form without a type, for a key with a rare extension",
		behavior: "The type is `application/octet-stream`.",
		reason:   "Ostraka knows about 75 extensions.",
		rules: []rule{
			on("PostObject|(Put|Copy)Object|CompleteMultipartUpload", "(begun-)?type:(none)?", "key:rare-type").
				differs("then content-type", ".+", "application/octet-stream"),
		},
	},
	{
		request:  "A location that AWS would accept in CreateBucket",
		behavior: "Stored, and returned by GetBucketLocation.",
		reason:   "AWS does the same.",
	},
	{
		request:  "`mc ilm rule add --expire-all-object-versions`, `DelMarkerExpiration`, or a transition to a remote tier",
		behavior: "Rejected. The error names the element.",
		reason:   "Ostraka does not have these actions.",
		rules: []rule{
			on("PutBucketLifecycle", "action:(all-versions|marker-expiration)").rejects("400.*"),
		},
	},
	{
		request:  "`mc ilm rule add --noncurrent-expire-newer` on its own",
		behavior: "Rejected. Add `--noncurrent-expire-days 1`.",
		reason:   "S3 requires a number of days.",
		rules: []rule{
			on("PutBucketLifecycle", "action:newer-only").rejects("400.*"),
		},
	},
	{
		request:  "A lifecycle `Tag` with a value but no key",
		behavior: "Rejected.",
		reason:   "On MinIO, the rule applies to all objects.",
		rules: []rule{
			on("PutBucketLifecycle", "filter:tag-without-key").rejects("400.*"),
		},
	},
	{
		request:  "A bucket policy with a Deny for a user name, for `s3:ListAllMyBuckets` or for the resource `BUCKET/`",
		behavior: "Rejected. To deny access to a user, use the user's ARN.",
		reason:   "The Deny would not protect anything.",
		rules: []rule{
			on("PutBucketPolicy", "statement:deny-user").rejects("400.*"),
		},
	},
	{
		request: "A bucket policy with an unknown element, with element names in another case, or with a condition key that does not apply to " +
			"its actions on AWS, such as `s3:versionid` with `s3:GetObject`",
		behavior: "Rejected. A conversion or an import drops an Allow with such a key.",
		reason:   "The policy might not have the intended effect.",
		rules: []rule{
			on("PutBucketPolicy", "element:(unknown|lowercase)|statement:version-condition").rejects("400.*"),
		},
	},
	{
		request:  "A read of a bucket's policy or tags after an empty one was stored",
		behavior: "Fails with 404.",
		reason:   "An empty document deletes the setting.",
		rules: []rule{
			on("PutBucket(Policy|Tagging)", "statement:none|tags:(none|no-set)").differs("then setting status", "200", "404 .*"),
			on("GetBucketPolicy", "user:anonymous").rejects("404.*"),
		},
	},
	{
		request:  "`mc replicate add`",
		behavior: "Not supported. Use [`ostraka admin replication add`](../guides/replication.md).",
		reason:   "The command needs MinIO's remote targets.",
	},
	{
		request:  "A request that both servers reject",
		behavior: "The status and the error code can differ.",
		reason:   "The servers check a request in a different order, and Ostraka uses AWS's codes.",
		rules: []rule{
			on(".*").fails("(400|411|416|500|501).*", "(400|411|416|501).*"),
			on(".*", "irregular").fails("(40[345]|412).*", "(400|411|501).*"),
			on(".*", "irregular").fails("(400|411|416|500|501).*", "(40[345]|412).*"),
			on(".*Object(Tagging|Acl|Retention|LegalHold|Attributes)").fails("40[045].*", "40[345].*"),
			on(".*", "may-list").fails("403.*", "40[45].*"),
			// Ostraka checks the permission for such a header before it reads the object or the upload.
			on(".*", "(hold|lock|acl):.+|stray:hold|bypass:true", basicUsers).fails("(40[45]|412).*", "403.*"),
			on("CreateBucket").fails("400 InvalidBucketName", "403.*"),
			on("PostObject", "user:anonymous").fails("400 AuthorizationQueryParametersError", "403.*"),
			on("GetBucketPolicyStatus").fails("403", "403 AccessDenied"),
			on(".*", "payload:chunks-signed-altered").fails("(404|412).*", "403 SignatureDoesNotMatch"),
			on("UploadPart.*").fails("400 Invalid(Part|Argument)", "40[34].*"),
			on(".*Object(Retention|LegalHold)").fails("403.*", "400 InvalidRequest"),
			on("UploadPart.*").fails("(40[34]|412).*", "400 InvalidArgument"),
			on("DeleteObjects").differs("Error/Code", ".+", ".+"),
		},
	},
	{
		request: "Any successful request",
		behavior: "The response has the optional fields that AWS sends, such as checksums, version IDs and owners. It repeats a key as it was sent, and " +
			"reports the page size that was applied. The checksum of a copy or a completion is in the body, not in a header.",
		reason: "Clients ignore the fields that they do not use.",
		rules: []rule{
			on(".*").differs("(then )*x-amz-checksum-.*|Checksum(CRC32|CRC64NVME|SHA256|Type)", "", ".+"),
			on(".*").differs("x-amz-(copy-source-)?version-id", "", "id|null"),
			on("CopyObject|UploadPartCopy").differs("x-amz-copy-source-version-id", "null", ""),
			on("CompleteMultipartUpload|CopyObject|UploadPartCopy").differs("x-amz-checksum-.*", ".+", ""),
			on("ListMultipartUploads", "max:0").differs("MaxUploads", "0", "10000"),
			on("ListObject.*", "user:anonymous").differs("has owner", "true", "false"),
			on("UploadPartCopy").differs("etag", "", ".+"),
			on(".*").differs(".*(Owner|Initiator|Grantee)/.*|Buckets/Bucket/BucketArn|.*MfaDelete", "|CanonicalUser", ".*"),
			on("ListParts|ListMultipartUploads").differs("Next.*Marker|Upload/Checksum.*|(Upload/)?StorageClass", ".*", ".+"),
			on("ListObject.*").differs("MaxKeys", "[0-9]{4,}", "1000"),
			on("List.*").differs("EncodingType", "URL", "url"),
			on("DeleteObjects").differs("Error/Message", ".+", ".+"),
			on("DeleteObjects", "key:folder").differs("Deleted/VersionId", "", "null"),
			on("(Get|Head)Object", "signature:v2-.*|stray:tags").differs("x-amz-object-lock-.*", "", ".+"),
			on("DeleteObjects", "keys:twice").differs("Deleted/.*", ".+", ".+"),
			on(".*", "key:leading-slash").differs("Deleted/Key|Key|[Ll]ocation", ".+", ".*/docs/lead.*"),
			on("PostObject", "success-redirect").differs("location", "http://app.invalid/done.*", "http://app.invalid/done.*"),
		},
	},
	{
		request: "GetObjectAttributes, ListParts, or a download of a tagged object",
		behavior: "Parts and their checksums are listed only if the upload has a checksum algorithm. The number of tags needs " +
			"`s3:GetObjectTagging`.",
		reason: "AWS does the same.",
		rules: []rule{
			on("GetObjectAttributes").differs("ObjectParts/.*", ".+", ""),
			on("ListParts").differs("Part/Checksum.*", ".+", ""),
			on("(Get|Head)Object", basicUsers+"|signature:bearer").differs("x-amz-tagging-count", ".+", ""),
		},
	},
}
