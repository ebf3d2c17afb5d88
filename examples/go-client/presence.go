package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	heartbeat      = 2 * time.Second
	livenessWindow = 6 * time.Second
)

// startPresence writes this principal's record now and at every heartbeat (§6).
func (c *client) startPresence(ctx context.Context) (err error) {
	if c.presence, err = c.js.KeyValue(ctx, "cotal_presence_"+c.space); err != nil {
		return err
	}
	card := map[string]string{"id": c.id(), "name": c.actor, "kind": "agent", "protocolVersion": "0.4"}
	if c.role != "" {
		card["role"] = c.role
	}
	write := func() error {
		record := map[string]any{"card": card, "status": "idle", "lifecycleUid": c.uid, "ts": time.Now().UnixMilli()}
		value, _ := json.Marshal(record)
		_, err := c.presence.Put(ctx, c.id(), value)
		return err
	}
	go func() {
		for range time.Tick(heartbeat) {
			if err := write(); err != nil {
				log.Printf("presence: %v", err)
			}
		}
	}()
	return write()
}

// who prints the status of each principal that has a valid record.
func (c *client) who(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	watcher, err := c.presence.WatchAll(ctx, jetstream.IgnoreDeletes())
	if err != nil {
		return err
	}
	defer watcher.Stop()
	peers := map[string]string{}
	for entry := range watcher.Updates() {
		// nil follows the last stored entry.
		if entry == nil {
			return emit(event{"event": "roster", "peers": peers})
		}
		var record struct {
			Card   ref
			Status string
			TS     float64
		}
		if json.Unmarshal(entry.Value(), &record) != nil || record.Card.ID != entry.Key() {
			continue
		}
		if time.Since(time.UnixMilli(int64(record.TS))) > livenessWindow {
			record.Status = "offline"
		}
		peers[entry.Key()] = record.Status
	}
	return errors.New("the roster could not be read completely")
}
