package api

import (
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/policy"
)

// getCallerIdentity needs no permission, and cannot be denied.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_GetCallerIdentity.html
func getCallerIdentity(c *call, _ *stsapi.GetCallerIdentityRequest) (*stsapi.GetCallerIdentityResponse, error) {
	c.skipAuthorization()
	arn, account, user := c.sender(), c.account(), c.id.UniqueID
	s := c.id.Session
	if user == "" || s != nil && s.Type == policy.FederatedUser {
		user = account
	}
	if s != nil && s.Name != "" {
		user += ":" + s.Name
	}
	return &stsapi.GetCallerIdentityResponse{UserId: &user, Account: &account, Arn: &arn}, nil
}

// getAccessKeyInfo returns the account of an access key, whether or not the key is active.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_GetAccessKeyInfo.html
func getAccessKeyInfo(c *call, q *stsapi.GetAccessKeyInfoRequest) (*stsapi.GetAccessKeyInfoResponse, error) {
	if err := c.allow(anyResource, nil); err != nil {
		return nil, err
	}
	account := c.store().KeyAccount(q.AccessKeyId)
	if q.AccessKeyId == c.id.AccessKeyID { // Root keys are stored elsewhere.
		account = c.account()
	}
	if account == "" {
		return nil, awsquery.ValidationError.Errorf("Invalid Access Key Id")
	}
	return &stsapi.GetAccessKeyInfoResponse{Account: &account}, nil
}

// decodeAuthorizationMessage always fails, because this server's denial messages are never encoded.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_DecodeAuthorizationMessage.html
func decodeAuthorizationMessage(c *call, _ *stsapi.DecodeAuthorizationMessageRequest) (*stsapi.DecodeAuthorizationMessageResponse, error) {
	if err := c.allow(anyResource, nil); err != nil {
		return nil, err
	}
	return nil, stsapi.InvalidAuthorizationMessage.Errorf("This server does not encode authorization messages, so there is nothing to decode.")
}

// anyResource is the resource ARN for operations that have no specific resource.
const anyResource = "*"
