package api

import (
	"encoding/xml"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
)

// The account-level Block Public Access settings are read and written through the S3 Control API.
// https://docs.aws.amazon.com/AmazonS3/latest/API/API_control_PutPublicAccessBlock.html

// PublicAccessPath is the URL path of this API, and AccountHeader is the header that names the
// account. Without that header, the same path is an ordinary S3 object path.
const (
	PublicAccessPath = "/v20180820/configuration/publicAccessBlock"
	AccountHeader    = "X-Amz-Account-Id"
)

var controlService = &service{Service: &awsquery.Service{Name: "s3", Namespace: "http://awss3control.amazonaws.com/doc/2018-08-20/"}}

// blockDocument is a PublicAccessBlockConfiguration.
type blockDocument struct {
	XMLName               xml.Name `xml:"PublicAccessBlockConfiguration"`
	BlockPublicACLs       bool     `xml:"BlockPublicAcls"`
	IgnorePublicACLs      bool     `xml:"IgnorePublicAcls"`
	BlockPublicPolicy     bool     `xml:"BlockPublicPolicy"`
	RestrictPublicBuckets bool     `xml:"RestrictPublicBuckets"`
}

var (
	noBlock        = awsquery.Kind{Code: "NoSuchPublicAccessBlockConfiguration", Status: http.StatusNotFound}
	malformedXML   = awsquery.Kind{Code: "MalformedXML", Status: http.StatusBadRequest}
	invalidRequest = awsquery.Kind{Code: "InvalidRequest", Status: http.StatusBadRequest}
	badMethod      = awsquery.Kind{Code: "MethodNotAllowed", Status: http.StatusMethodNotAllowed}
)

// publicAccess handles a request to PublicAccessPath.
func (h *Handler) publicAccess(w http.ResponseWriter, r *http.Request, t *trail) (status int, body []byte, err error) {
	t.service = "s3"
	signed, err := h.Verifier.VerifyService(r, "s3")
	if err != nil {
		return 0, nil, err
	}
	c := &call{ctx: r.Context(), h: h, r: r, service: "s3", name: "GetAccountPublicAccessBlock", signed: signed, id: &signed.Identity, request: t.RequestID, trail: t}
	if r.Method != http.MethodGet {
		c.name = "PutAccountPublicAccessBlock"
	}
	t.signedBy(c.id)
	if t.name = c.name; r.Method == http.MethodDelete {
		t.name = "DeleteAccountPublicAccessBlock"
	}
	if c.id.Anonymous || r.Header.Get(AccountHeader) != c.account() {
		// Cross-account access is never allowed.
		return 0, nil, auth.ErrDenied
	}
	var text []byte
	if r.Method == http.MethodPut {
		if text, err = h.read(w, signed, maxBlock+1); err != nil {
			return 0, nil, err
		}
	}
	leave, err := h.takeSlot(&signed.Identity)
	if err != nil {
		return 0, nil, err
	}
	defer leave()
	if err := h.Refresh(c.ctx); err != nil {
		return 0, nil, err
	}
	if err := c.allow("arn:aws:s3:::*", nil); err != nil {
		return 0, nil, err
	}
	switch r.Method {
	case http.MethodGet:
		a, err := h.Store.Account(c.account())
		if err != nil {
			return 0, nil, err
		}
		if a.PublicAccess == nil {
			return 0, nil, noBlock.Errorf("The public access block configuration was not found")
		}
		b := a.PublicAccess
		body, err = xml.Marshal(&blockDocument{BlockPublicACLs: b.BlockPublicACLs, IgnorePublicACLs: b.IgnorePublicACLs,
			BlockPublicPolicy: b.BlockPublicPolicy, RestrictPublicBuckets: b.RestrictPublicBuckets})
		return http.StatusOK, append([]byte(xml.Header), body...), err
	case http.MethodPut:
		block, err := readBlock(text)
		if err != nil {
			return 0, nil, err
		}
		t.request = block
		return http.StatusOK, nil, c.block(block)
	case http.MethodDelete:
		return http.StatusNoContent, nil, c.block(nil)
	}
	return 0, nil, badMethod.Errorf("The specified method is not allowed against this resource.")
}

func (c *call) block(b *bucket.PublicAccessBlock) error {
	_, err := c.store().ChangeAccount(c.ctx, c.account(), func(a *iam.Account) error {
		a.PublicAccess = b
		return nil
	})
	return err
}

// maxBlock is the maximum size of the document in bytes.
const maxBlock = 8 << 10

// readBlock parses a PublicAccessBlockConfiguration. Omitted settings are off, but the document
// needs at least one, so that an empty or malformed request cannot lift the block.
func readBlock(text []byte) (*bucket.PublicAccessBlock, error) {
	var d struct {
		XMLName  xml.Name `xml:"PublicAccessBlockConfiguration"`
		Settings []struct {
			XMLName xml.Name
			Value   string `xml:",chardata"`
		} `xml:",any"`
	}
	malformed := malformedXML.Errorf("The XML you provided was not well-formed or did not validate against our published schema")
	if len(text) > maxBlock || xml.Unmarshal(text, &d) != nil {
		return nil, malformed
	}
	if len(d.Settings) == 0 {
		return nil, invalidRequest.Errorf("Must specify at least one configuration.")
	}
	b := new(bucket.PublicAccessBlock)
	unset := map[string]*bool{
		"BlockPublicAcls": &b.BlockPublicACLs, "IgnorePublicAcls": &b.IgnorePublicACLs,
		"BlockPublicPolicy": &b.BlockPublicPolicy, "RestrictPublicBuckets": &b.RestrictPublicBuckets,
	}
	for _, s := range d.Settings {
		on, err := strconv.ParseBool(strings.TrimSpace(s.Value))
		setting := unset[s.XMLName.Local]
		if err != nil || setting == nil {
			return nil, malformed
		}
		*setting = on
		delete(unset, s.XMLName.Local)
	}
	return b, nil
}
