package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"
)

// clockToleranceSeconds is how far a signer's clock may be behind the start of its key's validity.
const clockToleranceSeconds = 60

// anchor is a key that the operator trusts to sign certain artifacts (§13.10). Times are Unix seconds.
type anchor struct {
	PublicKey          string
	Roles              []string
	Scope              map[string][]string
	ValidFrom, ValidTo int64
	RevokedAt          *int64
}

// verifyReceipt succeeds only if a genuine receipt says that this command succeeded with these arguments and result.
func (c *client) verifyReceipt(endpoint, command, encoded string) error {
	var claim struct {
		Receipt      string
		Args, Result any
	}
	var signed object
	if json.Unmarshal([]byte(encoded), &claim) != nil || json.Unmarshal([]byte(claim.Receipt), &signed) != nil {
		return errors.New(`expected {"receipt": TEXT, "args": JSON, "result": JSON}`)
	}
	sig, _ := signed["sig"].(string)
	delete(signed, "sig")
	body := canonicalJSON(signed)
	// The fields are read from the bytes that are verified.
	var receipt struct {
		V                                                             int
		Space, Endpoint, Command, RequestID, ArgsDigest, ResultDigest string
		TS                                                            int64
		Caller                                                        struct{ ID string }
		Outcome                                                       struct {
			OK   bool
			Code string
		}
		Signer struct{ KeyID string }
	}
	if json.Unmarshal(body, &receipt) != nil || receipt.V != 1 || receipt.Signer.KeyID == "" {
		return errors.New("the receipt is malformed")
	}
	var found struct{ Anchors []anchor }
	if err := c.call("provisioner", "anchors", object{"keyId": receipt.Signer.KeyID}, &found); err != nil {
		return err
	}
	switch {
	case len(found.Anchors) != 1:
		return errors.New("the receipt's key is not a trust anchor")
	case !found.Anchors[0].hasSigned(body, sig):
		return errors.New("the receipt does not match its signature")
	case !found.Anchors[0].maySign("receipts", receipt.Endpoint, receipt.TS/1000):
		return errors.New("the receipt's key is revoked, or was not allowed to sign it")
	case receipt.Space != c.space || receipt.Endpoint != endpoint || receipt.Command != command:
		return errors.New("the receipt is for another space or command")
	case receipt.ArgsDigest != digestOf(canonicalJSON(claim.Args)):
		return errors.New("the receipt is for other arguments")
	case !receipt.Outcome.OK:
		return fmt.Errorf("the receipt says that the action did not succeed: %s", receipt.Outcome.Code)
	case receipt.ResultDigest != digestOf(canonicalJSON(claim.Result)):
		return errors.New("the receipt is for another result")
	}
	return emit(event{"event": "verified", "caller": receipt.Caller.ID, "id": receipt.RequestID})
}

func (a anchor) hasSigned(body []byte, sig string) bool {
	key, keyErr := nkeys.FromPublicKey(a.PublicKey)
	signature, sigErr := base64.RawURLEncoding.Strict().DecodeString(sig)
	return keyErr == nil && sigErr == nil && key.Verify(body, signature) == nil
}

func (a anchor) maySign(role, name string, at int64) bool {
	covers := func(pattern string) bool {
		prefix, isWildcard := strings.CutSuffix(pattern, "*")
		return pattern == name || isWildcard && strings.HasPrefix(name, prefix)
	}
	isValid := a.RevokedAt == nil && at+clockToleranceSeconds >= a.ValidFrom && at < a.ValidTo
	return isValid && slices.Contains(a.Roles, role) && slices.ContainsFunc(a.Scope[role], covers)
}

// canonicalJSON equals RFC 8785 for decoded JSON, except for -0, U+2028, U+2029 and the order of keys beyond U+FFFF.
// Those make a genuine receipt fail, so use an RFC 8785 library if your arguments or results can have them.
func canonicalJSON(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.Encode(value)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}
