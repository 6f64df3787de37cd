package auth

import (
	"net/http"
	"testing"
)

func TestCloudFrontRequestIDNeedsNoSignature(t *testing.T) {
	v := v2Verifier(exampleTime)
	for _, c := range []struct {
		request *http.Request
		want    Reason // if another header is added too
	}{{signedPut(t, ""), ReasonHeadersNotSigned}, {signedV2(t), ReasonSignatureDoesNotMatch}} {
		c.request.Header.Set("X-Amz-Cf-Id", "aUOaQuNG3ifNnLuN==")
		mustVerify(t, v, c.request)
		c.request.Header.Set("X-Amz-Cf-Id-2", "x")
		wantReason(t, v, c.request, c.want)
	}
}
