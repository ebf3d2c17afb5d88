package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

type incarnation struct {
	InstanceID string
	Epoch      int
}

// registration is the reply to register. An open space issues no credential.
type registration struct {
	incarnation
	RegistrationRevision int
	ReservedCommands     []object
	Credential           *struct {
		JWT, InboxNonce string
		Expires         int64
	}
}

// instance serves an endpoint on connections of its own. It makes its calls as host, the actor that registered it.
type instance struct {
	incarnation
	*contract
	host              *client
	key               nkeys.KeyPair
	endpoint, userKey string
}

// subject is one of those that name this instance and epoch.
func (i *instance) subject(category, rest string) string {
	return i.host.subject(category, endpointToken(i.endpoint), i.InstanceID, fmt.Sprint(i.Epoch), rest)
}

// serve registers a new instance, and serves it until the program exits or a renewal fails.
func (c *client) serve(endpoint string) error {
	key, err := nkeys.CreateUser(nkeys.AlgEd25519)
	if err != nil {
		return err
	}
	i := &instance{contract: newContract(endpoint), host: c, key: key, endpoint: endpoint}
	i.userKey, _ = key.PublicKey()
	var registered registration
	if err := c.call("provisioner", "register", object{
		"endpoint": endpoint, "userKey": i.userKey, "clusterDigests": []string{i.clusterDigest}, "artifacts": i.artifacts,
	}, &registered); err != nil {
		return err
	}
	i.incarnation = registered.incarnation
	i.descriptor["registrationRevision"] = registered.RegistrationRevision
	i.descriptor["reservedCommands"] = registered.ReservedCommands
	if err := i.open(registered); err != nil {
		return err
	}
	return emit(event{"event": "serving", "endpoint": endpoint, "instanceId": i.InstanceID})
}

// open starts serving on a new connection, and schedules its replacement for half of the credential's lifetime.
func (i *instance) open(registered registration) error {
	options := []nats.Option{nats.Name(i.InstanceID), nats.Timeout(timeout), nats.MaxReconnects(-1)}
	credential := registered.Credential
	if credential != nil {
		jwt := func() (string, error) { return credential.JWT, nil }
		inbox := nats.CustomInboxPrefix("_INBOX_" + i.InstanceID + "_" + credential.InboxNonce)
		options = append(options, nats.UserJWT(jwt, i.key.Sign), inbox)
	}
	nc, err := nats.Connect(i.host.nc.ConnectedUrl(), options...)
	if err != nil {
		return err
	}
	err = errors.Join(i.subscribe(nc, "describe"), i.subscribe(nc, "upper"), i.subscribe(nc, "decide"), i.startActions(nc))
	if err != nil {
		nc.Close()
		return err
	}
	if credential != nil {
		time.AfterFunc(time.Until(time.Unix(credential.Expires, 0))/2, func() {
			defer nc.Drain()
			if err := i.renew(); err != nil {
				i.host.report(fmt.Errorf("stopped serving %s: %w", i.endpoint, err))
			}
		})
	}
	status, _ := json.Marshal(object{"state": "ready", "observedSpecRevision": registered.RegistrationRevision})
	_, err = nc.Request(i.subject("epr", "svc.status"), status, timeout)
	return err
}

func (i *instance) renew() error {
	var renewed registration
	args := object{"endpoint": i.endpoint, "instanceId": i.InstanceID, "epoch": i.Epoch, "userKey": i.userKey}
	if err := i.host.call("provisioner", "register", args, &renewed); err != nil {
		return err
	}
	return i.open(renewed)
}

// subscribe receives a command on the three routes of both rails (§13.2).
func (i *instance) subscribe(nc *nats.Conn, command string) error {
	name := endpointToken(i.endpoint)
	queues := map[string]string{"one." + name: name, "all." + name: "", "inst." + name + "." + i.InstanceID: ""}
	for rail, callerTokens := range map[string]int{"ep": 4, "ep.v1": 5} {
		for route, queue := range queues {
			prefix := i.host.subject(rail, route, command, "")
			if _, err := nc.QueueSubscribe(prefix+">", queue, func(m *nats.Msg) {
				caller, ok := strings.CutPrefix(m.Subject, prefix)
				tokens := strings.Split(caller, ".")
				var request endpointRequest
				if !ok || len(tokens) != callerTokens || wasStored(m) || json.Unmarshal(m.Data, &request) != nil {
					log.Printf("ignored a malformed request for %s", command)
				} else if request.ReplyExpected {
					// The reply's subject comes from the request's, never from m.Reply.
					reply, _ := json.Marshal(i.answer(command, tokens[0]+"."+tokens[1], request))
					i.host.report(nc.Publish(i.subject(rail+".reply", caller), reply))
				}
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// wasStored recognises a message that the broker has replayed, whose subject does not prove its sender (§13.3).
func wasStored(m *nats.Msg) bool {
	markers := []string{"nats-stream", "nats-subject", "nats-sequence", "nats-time-stamp"}
	for name := range m.Header {
		if slices.Contains(markers, strings.ToLower(name)) {
			return true
		}
	}
	return false
}

type endpointRequest struct {
	V             int
	ID, Class     string
	Op            op
	ReplyExpected bool
	From          struct{ ID string }
	Bind          *incarnation
	Target, Args  any
}

// answer makes the checks of §13.3, in order.
func (i *instance) answer(command, sender string, r endpointRequest) object {
	refuse := func(code, message string, details ...object) object {
		details = append([]object{}, details...)
		refusal := object{"code": code, "message": message, "outcome": "not-executed", "details": details}
		return object{"v": 1, "id": r.ID, "ok": false, "error": refusal}
	}
	bindRefused := object{"kind": "ai.cotal.ep.bind-refused"}
	text, isText := r.Args.(string)
	guarded, _ := r.Args.(object)
	switch {
	case r.V != 1:
		return refuse("unsupported-version", "v must be 1")
	case r.Op.Endpoint != i.endpoint || r.Op.Command != command:
		return refuse("op-mismatch", "op does not match the subject")
	case r.Class != "ephemeral":
		return refuse("class-mismatch", "the command is ephemeral")
	case r.From.ID != sender:
		return refuse("sender-mismatch", "from.id is not the subject's sender")
	case r.Bind != nil && r.Bind.InstanceID != i.InstanceID:
		return refuse("failed-precondition", "the request is bound to another instance", bindRefused)
	case r.Bind != nil && r.Bind.Epoch != i.Epoch:
		return refuse("expired", "the request is bound to another epoch", bindRefused)
	case r.Target != nil:
		return refuse("target-mismatch", "the command takes no target")
	case command == "describe":
		return object{"v": 1, "id": r.ID, "ok": true, "data": i.descriptor}
	case r.Op.InputDigest != i.schemaDigests[command] || r.Op.OutputDigest != i.schemaDigests[command]:
		return refuse("contract-mismatch", "the digests do not match the contract")
	case command == "decide":
		return object{"v": 1, "id": r.ID, "ok": true, "data": decide(guarded)}
	case !isText:
		return refuse("bad-request", "args must be a string")
	}
	return object{"v": 1, "id": r.ID, "ok": true, "data": strings.ToUpper(text)}
}
