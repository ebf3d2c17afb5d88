package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// startActions runs the endpoint's accepted actions, one at a time, until the connection closes. They finish at once, so
// it neither extends its hold on them nor listens for cancellations.
func (i *instance) startActions(nc *nats.Conn) error {
	if _, err := i.ask(nc, object{"op": "open"}); err != nil {
		return err
	}
	decisions, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return err
	}
	pull := "$JS.API.CONSUMER.MSG.NEXT.EPF_" + i.host.space + ".eff_" + endpointToken(i.endpoint)
	go func() {
		for decisions.IsValid() && nc.PublishRequest(pull, decisions.Subject, []byte(`{"batch":1,"expires":1000000000}`)) == nil {
			m, err := decisions.NextMsg(2 * time.Second)
			if err != nil {
				time.Sleep(time.Second)
			} else if err := i.runAction(nc, m); err != nil {
				log.Print(err)
			}
		}
	}()
	return nil
}

// runAction acknowledges a decision only once its result is stored. Otherwise the broker delivers it again.
func (i *instance) runAction(nc *nats.Conn, m *nats.Msg) error {
	key, isDecision := strings.CutPrefix(m.Subject, i.host.subject("epf", endpointToken(i.endpoint), "dec."))
	tokens := strings.Split(key, ".")
	var fact struct {
		Route     string
		SourceSeq uint64
		Request   struct{ Args any }
	}
	if !isDecision || len(tokens) != 4 || json.Unmarshal(m.Data, &fact) != nil {
		return nil
	}
	if fact.Route != "effects" {
		return m.Ack()
	}
	work := object{"owner": tokens[0], "actor": tokens[1], "uid": tokens[2], "id": tokens[3], "sourceSeq": fact.SourceSeq}
	next, err := i.ask(nc, object{"op": "start", "work": work})
	if next == "run" {
		next, err = i.ask(nc, object{"op": "finish", "work": work, "outcome": upperCase(fact.Request.Args)})
	} else if next == "cancel" {
		next, err = i.ask(nc, object{"op": "finish", "work": work, "outcome": object{"state": "cancelled"}})
	}
	if next == "done" {
		return m.Ack()
	}
	return err
}

// ask sends a request to the provisioner, which writes for the instance, and returns what to do next.
func (i *instance) ask(nc *nats.Conn, body object) (string, error) {
	replyTo := i.subject("epx", "reply."+nonce())
	data, err := requestOn(nc, i.subject("epx", "request"), replyTo, replyTo, body)
	if err != nil {
		return "", fmt.Errorf("%s: %w", body["op"], err)
	}
	var instruction struct {
		Next  string
		Error struct{ Message string }
	}
	if err := json.Unmarshal(data, &instruction); err != nil || instruction.Next != "retry" {
		return instruction.Next, err
	}
	return "", errors.New(instruction.Error.Message)
}
