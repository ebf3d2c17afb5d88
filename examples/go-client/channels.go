package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type channelConfig struct {
	Replay                      bool
	ReplayWindow, DeliveryClass string
}

// join subscribes to a channel, asks for durable membership and replays history (§7).
func (c *client) join(ctx context.Context, channel string) error {
	if !channelForm.MatchString(channel) || c.joined[channel] {
		return fmt.Errorf("%q is not a valid channel, or is already joined", channel)
	}
	chat, err := c.js.Stream(ctx, "CHAT_"+c.space)
	if err != nil {
		return err
	}
	frontier := chat.CachedInfo().State.LastSeq

	filter := c.subject("chat.*.*", channel)
	live, err := c.nc.Subscribe(filter, func(msg *nats.Msg) { c.showPost(channel, msg.Subject, msg.Header, msg.Data, false) })
	if err != nil {
		return err
	}
	// The broker refuses a subscription asynchronously, but before it answers the flush.
	err = c.nc.Flush()
	if last := c.nc.LastError(); errors.Is(last, nats.ErrPermissionViolation) && strings.Contains(last.Error(), `"`+filter+`"`) {
		err = last
	}
	var config channelConfig
	if err == nil {
		config, err = c.channelConfig(ctx, channel)
	}
	if err != nil {
		live.Unsubscribe()
		return err
	}
	c.joined[channel] = true

	joined := event{"event": "joined", "channel": channel, "delivery": "live"}
	if config.DeliveryClass == "durable" {
		if err := c.joinDurably(channel, frontier); err != nil {
			joined["shortfall"] = err.Error()
		} else {
			joined["delivery"] = "durable"
		}
	}
	if config.Replay {
		if err := c.replay(ctx, channel, config.ReplayWindow, frontier); err != nil {
			joined["historyError"] = err.Error()
		}
	}
	return emit(joined)
}

func (c *client) showPost(channel, subject string, header nats.Header, data []byte, historical bool) {
	d, err := c.verify(subject, header, data)
	if err != nil {
		reject(subject, err)
	} else if d.kind == "channel" && d.target == channel {
		c.show(d, historical)
	}
}

// channelConfig applies the space's defaults and then the channel's own entry in the registry.
func (c *client) channelConfig(ctx context.Context, channel string) (channelConfig, error) {
	config := channelConfig{Replay: true, DeliveryClass: "durable"}
	registry, err := c.js.KeyValue(ctx, "cotal_channels_"+c.space)
	if err != nil {
		return config, err
	}
	for _, key := range []string{"=defaults", channel} {
		entry, err := registry.Get(ctx, key)
		if err == nil {
			err = json.Unmarshal(entry.Value(), &config)
		}
		if err != nil && !errors.Is(err, jetstream.ErrKeyNotFound) {
			return config, err
		}
	}
	return config, nil
}

func (c *client) joinDurably(channel string, frontier uint64) error {
	if c.open {
		return errors.New("an open space stores no copies for offline members")
	}
	var membership struct{ State string }
	err := c.call("delivery", "durable-join", map[string]any{"channel": channel, "cursor": frontier}, &membership)
	if err == nil && membership.State != "joined" {
		return fmt.Errorf("the membership is %s", membership.State)
	}
	return err
}

// replay shows the channel's stored posts through a temporary consumer (§8). It reads past the frontier, to cover posts
// that were sent just before the subscription became active.
func (c *client) replay(ctx context.Context, channel, window string, frontier uint64) error {
	stream, name := "CHAT_"+c.space, c.consumerName("chathist")
	config := jetstream.ConsumerConfig{
		Name: name, FilterSubject: c.subject("chat.*.*", channel),
		AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: 30 * time.Second,
	}
	if window != "" {
		count, _ := strconv.ParseFloat(window[:len(window)-1], 64)
		seconds := count * map[byte]float64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400}[window[len(window)-1]]
		start := time.Unix(int64(max(1, float64(time.Now().Unix())-seconds)), 0)
		config.DeliverPolicy, config.OptStartTime = jetstream.DeliverByStartTimePolicy, &start
	}
	// A run that crashed may have left the consumer behind.
	if err := c.js.DeleteConsumer(ctx, stream, name); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return err
	}
	consumer, err := c.js.CreateConsumer(ctx, stream, config)
	if err != nil {
		return err
	}
	defer func() {
		if err := c.js.DeleteConsumer(ctx, stream, name); err != nil {
			log.Printf("%s: %v", name, err)
		}
	}()
	for left := int(consumer.CachedInfo().NumPending); left > 0; {
		batch, err := consumer.Fetch(min(left, 100), jetstream.FetchMaxWait(timeout))
		if err != nil {
			return err
		}
		before := left
		for msg := range batch.Messages() {
			meta, err := msg.Metadata()
			if err != nil {
				return err
			}
			left = min(left-1, int(meta.NumPending))
			c.showPost(channel, msg.Subject(), msg.Headers(), msg.Data(), meta.Sequence.Stream <= frontier)
		}
		if batch.Error() != nil || left == before {
			return errors.Join(errors.New("history is incomplete"), batch.Error())
		}
	}
	return nil
}
