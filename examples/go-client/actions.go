package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// submit stores a request for an action or a pool, and follows it in the background (§13.4, §13.6).
func (c *client) submit(ctx context.Context, endpoint, command string, args any) error {
	op, isAction, err := c.resolve(endpoint, command)
	if err != nil {
		return err
	}
	facts, err := c.js.Stream(ctx, "EPF_"+c.space)
	if err != nil {
		return err
	}
	id, name := nonce(), endpointToken(endpoint)
	request := object{
		"v": 1, "id": id, "op": op, "class": "journal", "replyExpected": false,
		"from": c.ref(), "deadlineMs": timeout.Milliseconds(), "args": args,
	}
	if isAction {
		request["goalId"] = id
	}
	topic := "goal." + c.caller() + "." + id + "."
	events, err := c.nc.Subscribe(c.subject("epe", name, "*.*", topic+"*"), func(m *nats.Msg) {
		var body struct {
			Topic string
			Data  json.RawMessage
		}
		// The broker can be made to deliver another client's message here, but under that message's own subject.
		if json.Unmarshal(m.Data, &body) == nil && strings.HasPrefix(m.Subject, c.subject("epe", name, "")) {
			if step, ok := strings.CutPrefix(body.Topic, topic); ok && (step == "progress" || step == "waiting") {
				emit(event{"event": step, "id": id, "data": body.Data})
			}
		}
	})
	if err != nil {
		return err
	}
	// A submission has no Nats-Msg-Id. Its id makes a repetition safe.
	encoded, _ := json.Marshal(request)
	if _, err := c.js.Publish(ctx, c.subject("epj", name, command, c.caller()), encoded); err != nil {
		return errors.Join(err, events.Unsubscribe())
	}
	c.following.Go(func() {
		defer events.Drain()
		c.report(c.follow(ctx, facts, name, id, isAction))
	})
	return nil
}

func (c *client) follow(ctx context.Context, facts jetstream.Stream, name, id string, isAction bool) error {
	var decision struct {
		Decision, Route string
		Error           struct{ Code, Detail string }
	}
	deadline, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.awaitFact(deadline, facts, c.subject("epf", name, "dec", c.caller(), id), &decision); err != nil {
		return fmt.Errorf("no decision on %s yet, so it may still run: %w", id, err)
	}
	if decision.Decision != "accepted" {
		return fmt.Errorf("%s: %s", decision.Error.Code, decision.Error.Detail)
	}
	emit(event{"event": "accepted", "id": id})

	subject := c.subject("epf", name, "eff", c.caller(), id)
	if pool, ok := strings.CutPrefix(decision.Route, "pool."); ok {
		subject = c.subject("epf", name, "wrk", pool, c.caller(), id)
	} else if isAction {
		subject = c.subject("epf", name, "goal", c.caller(), id, "result")
	}
	var result object
	if err := c.awaitFact(ctx, facts, subject, &result); err != nil {
		return err
	}
	if result["state"] != "succeeded" && (result["outcome"] != "ran" || result["error"] != nil) {
		c.failed.Store(true)
	}
	return emit(event{"event": "result", "id": id, "result": result})
}

// awaitFact returns a stored fact. A live message can be lost, so it only shortens the wait for the next read.
func (c *client) awaitFact(ctx context.Context, facts jetstream.Stream, subject string, fact any) error {
	live, err := c.nc.SubscribeSync(subject)
	if err != nil {
		return err
	}
	defer live.Unsubscribe()
	for wait := 50 * time.Millisecond; ctx.Err() == nil; wait = min(2*wait, 5*time.Second) {
		stored, err := facts.GetLastMsgForSubject(ctx, subject)
		if err == nil {
			return json.Unmarshal(stored.Data, fact)
		} else if !errors.Is(err, jetstream.ErrMsgNotFound) {
			log.Print(err)
		}
		if _, err := live.NextMsg(wait); err != nil && !errors.Is(err, nats.ErrTimeout) {
			return err
		}
	}
	return ctx.Err()
}

// work leases one item of a pool, and commits its text in upper case (§13.5).
func (c *client) work(endpoint, pool string) error {
	var answer struct {
		Leases []struct {
			Item                    string
			SourceSeq, FencingToken uint64
			Args                    any
		}
	}
	for started := time.Now(); len(answer.Leases) == 0; {
		if time.Since(started) > timeout {
			return fmt.Errorf("the pool %s has no item", pool)
		}
		if err := c.call(endpoint, "lease", object{"pool": pool}, &answer); err != nil {
			return err
		}
	}
	lease := answer.Leases[0]
	var committed struct{ State string }
	if err := c.call(endpoint, "commit", object{
		"pool": pool, "item": lease.Item, "sourceSeq": lease.SourceSeq, "fencingToken": lease.FencingToken,
		"outcome": upperCase(lease.Args),
	}, &committed); err != nil {
		return err
	}
	return emit(event{"event": "committed", "item": lease.Item, "state": committed.State})
}

// upperCase is the example's work. It returns an outcome.
func upperCase(args any) object {
	if text, ok := args.(string); ok {
		return object{"state": "succeeded", "data": strings.ToUpper(text)}
	}
	return object{"state": "failed", "error": object{"code": "bad-request", "message": "args must be a string"}}
}
