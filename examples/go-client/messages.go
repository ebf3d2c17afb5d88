package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var (
	principalForm = regexp.MustCompile(`^(local|u_[a-z2-7]{26})\.\w{1,64}$`)
	channelForm   = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)
	roleForm      = regexp.MustCompile(`^[\w-]+$`)
)

type ref struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	Role string `json:"role,omitempty"`
}

// envelope is a message (§5). Parts are maps, because an extension may give any field any type.
type envelope struct {
	ID        *string          `json:"id"`
	TS        float64          `json:"ts"`
	Space     string           `json:"space"`
	From      ref              `json:"from"`
	Channel   string           `json:"channel,omitempty"`
	To        string           `json:"to,omitempty"`
	ToService string           `json:"toService,omitempty"`
	Parts     []map[string]any `json:"parts"`
}

// send publishes through JetStream, and returns once the stream has stored the message (§8).
func (c *client) send(ctx context.Context, command, target, text string) error {
	id := nonce()
	message := envelope{ID: &id, TS: float64(time.Now().UnixMilli()), Space: c.space, From: c.ref()}
	message.Parts = []map[string]any{{"kind": "text", "text": text}}
	var subject string
	switch {
	case command == "post" && channelForm.MatchString(target):
		message.Channel, subject = target, c.subject("chat", c.id(), target)
	case command == "dm" && principalForm.MatchString(target):
		message.To, subject = target, c.subject("inst", target, c.id())
	case command == "anycast" && roleForm.MatchString(target):
		message.ToService, subject = target, c.subject("svc", target, c.id())
	default:
		return fmt.Errorf("%q is not a valid target; %s", target, usage)
	}
	body, _ := json.Marshal(message)
	ack, err := c.js.Publish(ctx, subject, body, jetstream.WithMsgID(id))
	if err != nil {
		return fmt.Errorf("the message may not have been stored: %w", err)
	}
	return emit(event{"event": "sent", "id": id, "seq": ack.Sequence})
}

// delivery is a message whose sender is verified. kind and target come from the subject, never from the payload (§4).
type delivery struct {
	envelope
	kind, target string
}

// verify applies the sender check (§3, §5).
func (c *client) verify(subject string, header nats.Header, data []byte) (d delivery, err error) {
	var sender []string
	rest, inSpace := strings.CutPrefix(subject, c.subject())
	switch t := strings.Split(rest, "."); {
	case t[0] == "chat" && len(t) >= 4:
		d.kind, d.target, sender = "channel", strings.Join(t[3:], "."), t[1:3]
	case t[0] == "inst" && len(t) == 5 && t[1]+"."+t[2] == c.id():
		d.kind, d.target, sender = "dm", c.id(), t[3:]
	case t[0] == "svc" && len(t) == 4 && t[1] == c.role:
		d.kind, d.target, sender = "anycast", c.role, t[2:]
	}
	from := strings.Join(sender, ".")
	// Nats-Stream marks the reply to a direct get that someone has redirected to this subject.
	if !inSpace || !principalForm.MatchString(from) || header.Get("Nats-Stream") != "" {
		return d, errors.New("malformed-subject")
	}
	if !utf8.Valid(data) || json.Unmarshal(data, &d.envelope) != nil || d.ID == nil {
		return d, errors.New("malformed-json")
	}
	if d.From.ID != from {
		return d, errors.New("sender-mismatch")
	}
	return d, nil
}

// show prints a message once, although a post can arrive live, from history and as a durable copy (§4).
func (c *client) show(d delivery, historical bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The key includes the sender, so that nobody can hide a message by sending its id first.
	key := d.From.ID + " " + *d.ID
	if c.seen[key] {
		return nil
	}
	var text []string
	for _, part := range d.Parts {
		if value, ok := part["text"].(string); ok && part["kind"] == "text" {
			text = append(text, value)
		}
	}
	err := emit(event{
		"event": "message", "kind": d.kind, "target": d.target, "from": d.From.ID, "id": *d.ID,
		"text": strings.Join(text, "\n"), "historical": historical,
	})
	c.seen[key] = err == nil && *d.ID != ""
	return err
}

func reject(subject string, reason error) {
	emit(event{"event": "rejected", "subject": subject, "reason": reason.Error()})
}
