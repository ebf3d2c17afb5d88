package main

import (
	"encoding/json"
	"fmt"
)

// call runs a command of an endpoint, with the schema digests that the endpoint describes (§13.3, §13.7).
func (c *client) call(endpoint, command string, args, result any) error {
	var descriptor struct {
		Protocol struct{ V int }
		Commands []struct{ Name, InputDigest, OutputDigest string }
	}
	if err := c.invoke(map[string]string{"endpoint": endpoint, "command": "describe"}, nil, &descriptor); err != nil {
		return err
	}
	if descriptor.Protocol.V != 2 {
		return fmt.Errorf("%s uses protocol version %d", endpoint, descriptor.Protocol.V)
	}
	for _, described := range descriptor.Commands {
		if described.Name == command {
			return c.invoke(map[string]string{
				"endpoint": endpoint, "command": command,
				"inputDigest": described.InputDigest, "outputDigest": described.OutputDigest,
			}, args, result)
		}
	}
	return fmt.Errorf("%s has no command %s", endpoint, command)
}

func (c *client) invoke(op map[string]string, args, result any) error {
	id := nonce()
	request := map[string]any{
		"v": 1, "id": id, "op": op, "class": "ephemeral", "replyExpected": true,
		"from": c.ref(), "deadlineMs": timeout.Milliseconds(),
	}
	if args != nil {
		request["args"] = args
	}
	// The endpoint derives the reply's subject from the request's. The wildcards are its instance and epoch (§13.2).
	caller := c.id() + "." + c.uid + "." + nonce()
	subject := c.subject("ep.one", op["endpoint"], op["command"], caller)
	data, err := c.request(subject, "", c.subject("ep.reply", op["endpoint"], "*.*", caller), request)
	if err != nil {
		return fmt.Errorf("%s %s: %w", op["endpoint"], op["command"], err)
	}
	var reply struct {
		ID    string
		OK    bool
		Data  json.RawMessage
		Error struct{ Code, Message string }
	}
	if json.Unmarshal(data, &reply) != nil || reply.ID != id {
		return fmt.Errorf("%s sent an invalid reply", op["endpoint"])
	}
	if !reply.OK {
		return fmt.Errorf("%s: %s", reply.Error.Code, reply.Error.Message)
	}
	return json.Unmarshal(reply.Data, result)
}

// request publishes JSON, and waits for one message on a subject outside the connection's inbox.
func (c *client) request(subject, replyTo, replyFilter string, body any) ([]byte, error) {
	replies, err := c.nc.SubscribeSync(replyFilter)
	if err != nil {
		return nil, err
	}
	defer replies.Unsubscribe()
	encoded, _ := json.Marshal(body)
	if err := c.nc.PublishRequest(subject, replyTo, encoded); err != nil {
		return nil, err
	}
	reply, err := replies.NextMsg(timeout)
	if err != nil {
		return nil, err
	}
	return reply.Data, nil
}
