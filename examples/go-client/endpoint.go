package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
)

type object = map[string]any

// op names a command and the digests of its schemas (§13.3).
type op struct {
	Endpoint     string `json:"endpoint"`
	Command      string `json:"command"`
	InputDigest  string `json:"inputDigest,omitempty"`
	OutputDigest string `json:"outputDigest,omitempty"`
}

// endpointToken is an endpoint's name as it appears in subjects.
func endpointToken(endpoint string) string { return strings.ReplaceAll(endpoint, ".", "_") }

// caller is the three tokens that name this lifecycle in subjects.
func (me identity) caller() string { return me.id() + "." + me.uid }

// resolve finds a command in the endpoint's descriptor (§13.7).
func (c *client) resolve(endpoint, command string) (found op, isAction bool, err error) {
	var descriptor struct {
		Protocol                   struct{ V int }
		Commands, ReservedCommands []struct {
			Name, InputDigest, OutputDigest string
			Action                          *struct{}
		}
	}
	if err := c.invoke(op{Endpoint: endpoint, Command: "describe"}, nil, &descriptor); err != nil {
		return op{}, false, err
	}
	if descriptor.Protocol.V != 2 {
		return op{}, false, fmt.Errorf("%s uses protocol version %d", endpoint, descriptor.Protocol.V)
	}
	for _, described := range append(descriptor.Commands, descriptor.ReservedCommands...) {
		if described.Name == command {
			return op{endpoint, command, described.InputDigest, described.OutputDigest}, described.Action != nil, nil
		}
	}
	return op{}, false, fmt.Errorf("%s has no command %s", endpoint, command)
}

func (c *client) call(endpoint, command string, args, result any) error {
	op, _, err := c.resolve(endpoint, command)
	if err != nil {
		return err
	}
	return c.invoke(op, args, result)
}

func (c *client) invoke(op op, args, result any) error {
	id := nonce()
	request := object{
		"v": 1, "id": id, "op": op, "class": "ephemeral", "replyExpected": true,
		"from": c.ref(), "deadlineMs": timeout.Milliseconds(),
	}
	if args != nil {
		request["args"] = args
	}
	// The endpoint derives the reply's subject from the request's. The wildcards are its instance and epoch (§13.2).
	name, caller := endpointToken(op.Endpoint), c.caller()+"."+nonce()
	subject := c.subject("ep.one", name, op.Command, caller)
	data, err := requestOn(c.nc, subject, "", c.subject("ep.reply", name, "*.*", caller), request)
	if err != nil {
		return fmt.Errorf("%s %s: %w", op.Endpoint, op.Command, err)
	}
	var reply struct {
		ID    string
		OK    bool
		Data  json.RawMessage
		Error struct{ Code, Message string }
	}
	if json.Unmarshal(data, &reply) != nil || reply.ID != id {
		return fmt.Errorf("%s sent an invalid reply", op.Endpoint)
	}
	if !reply.OK {
		return fmt.Errorf("%s: %s", reply.Error.Code, reply.Error.Message)
	}
	if reply.Data == nil {
		return nil
	}
	return json.Unmarshal(reply.Data, result)
}

// requestOn publishes JSON, and waits for one message on a subject outside the connection's inbox.
func requestOn(nc *nats.Conn, subject, replyTo, replyFilter string, body any) ([]byte, error) {
	replies, err := nc.SubscribeSync(replyFilter)
	if err != nil {
		return nil, err
	}
	defer replies.Unsubscribe()
	encoded, _ := json.Marshal(body)
	if err := nc.PublishMsg(&nats.Msg{Subject: subject, Reply: replyTo, Data: encoded}); err != nil {
		return nil, err
	}
	reply, err := replies.NextMsg(timeout)
	if err != nil {
		return nil, err
	}
	return reply.Data, nil
}
