package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// startInbox reads direct messages, role requests and durable copies of posts (§8).
func (c *client) startInbox(ctx context.Context) error {
	err := c.consume(ctx, "DM_", c.consumerName("dm"), c.subject("inst", c.id(), ">"), jetstream.DeliverNewPolicy)
	if err == nil && c.role != "" {
		err = c.consume(ctx, "TASK_", "svc_"+c.role, c.subject("svc", c.role, ">"), jetstream.DeliverAllPolicy)
	}
	if err == nil && !c.open {
		err = c.consume(ctx, "DLV_", c.consumerName("dlv"), c.copySubject(), jetstream.DeliverAllPolicy)
	}
	return err
}

func (c *client) copySubject() string { return c.subject("dlv", c.id(), c.uid) }

// consume binds to a durable consumer. Only in an open space does the client create it.
func (c *client) consume(ctx context.Context, prefix, name, filter string, start jetstream.DeliverPolicy) error {
	stream := prefix + c.space
	consumer, err := c.js.Consumer(ctx, stream, name)
	if c.open && errors.Is(err, jetstream.ErrConsumerNotFound) {
		consumer, err = c.js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{
			Durable: name, FilterSubject: filter, DeliverPolicy: start,
			AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute,
		})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	batch, epoch := 10, ""
	if prefix == "TASK_" {
		// Other holders of the role cannot get a request that waits in this client's buffer.
		batch = 1
		if epoch, err = c.queueEpoch(ctx); err != nil {
			return err
		}
	}
	report := jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) { log.Printf("%s: %v", name, err) })
	_, err = consumer.Consume(func(msg jetstream.Msg) {
		// Without an ack, the broker delivers the message again after a minute.
		if err := c.handle(ctx, msg, &epoch); err != nil {
			log.Printf("%s: %v", name, err)
		}
	}, jetstream.PullMaxMessages(batch), report)
	return err
}

func (c *client) handle(ctx context.Context, msg jetstream.Msg, epoch *string) error {
	subject := msg.Subject()
	// A copy is stored under its recipient. Only the delivery service can write there, so the header can be trusted.
	if subject == c.copySubject() {
		subject = msg.Headers().Get("Cotal-Source-Subject")
	}
	d, err := c.verify(subject, msg.Headers(), msg.Data())
	if err != nil {
		reject(subject, err)
		return msg.Term()
	}
	if d.kind == "anycast" && !c.open {
		if won, err := c.take(ctx, msg, *d.ID, epoch); !won {
			return err
		}
	}
	if err := c.show(d, false); err != nil {
		return err
	}
	return msg.Ack()
}

// queueEpoch is the creation time of the stream of role requests.
func (c *client) queueEpoch(ctx context.Context) (string, error) {
	stream, err := c.js.Stream(ctx, "TASK_"+c.space)
	if err != nil {
		return "", err
	}
	return stream.CachedInfo().Created.Format(time.RFC3339Nano), nil
}

// take claims a role request, which must not be shown unless that succeeds (§8.1).
func (c *client) take(ctx context.Context, msg jetstream.Msg, id string, epoch *string) (bool, error) {
	meta, err := msg.Metadata()
	if err != nil {
		return false, err
	}
	msg.InProgress()
	subject := c.subject("take", c.role, c.id())
	replySubject := subject + ".reply." + nonce()
	data, err := requestOn(c.nc, subject, replySubject, replySubject, map[string]any{
		"from": c.ref(), "seq": meta.Sequence.Stream, "id": id, "count": meta.NumDelivered, "epoch": *epoch,
	})
	var reply struct {
		OK   bool
		Code string
	}
	if err == nil {
		err = json.Unmarshal(data, &reply)
	}
	if err != nil || reply.Code == "busy" {
		return false, errors.Join(err, msg.NakWithDelay(time.Second))
	}
	if reply.Code == "mismatch" {
		current, err := c.queueEpoch(ctx)
		if err != nil || current == *epoch {
			return false, err
		}
		*epoch = current
		return false, msg.Nak()
	}
	return reply.OK, nil
}
