// A Cotal client that uses only nats.go. It reads commands from standard input and prints events as JSON lines.
// docs/reference/build-a-client.md explains each step, and § refers to the wire specification.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const usage = "the commands are: join CHANNEL, post CHANNEL TEXT, dm OWNER.ACTOR TEXT, anycast ROLE TEXT, who, " +
	"call ENDPOINT COMMAND JSON, submit ENDPOINT COMMAND JSON, work ENDPOINT POOL, serve ENDPOINT, " +
	"lend ENDPOINT COMMAND OWNER.ACTOR, redeem ENDPOINT COMMAND HANDLE JSON, verify ENDPOINT COMMAND JSON"

type client struct {
	identity
	nc       *nats.Conn
	js       jetstream.JetStream
	presence jetstream.KeyValue
	joined   map[string]bool

	following sync.WaitGroup
	failed    atomic.Bool

	mu   sync.Mutex
	seen map[string]bool
}

type event map[string]any

// emit prints an event with one write, so that concurrent events do not mix.
func emit(e event) error { return json.NewEncoder(os.Stdout).Encode(e) }

func main() {
	log.SetFlags(0)
	var s settings
	flag.StringVar(&s.server, "server", nats.DefaultURL, "the broker's address")
	flag.StringVar(&s.space, "space", "main", "the space")
	flag.StringVar(&s.actor, "actor", "gopher", "the actor, unless -creds is given")
	flag.StringVar(&s.role, "role", "", "in an open space, the role whose requests to take")
	flag.StringVar(&s.creds, "creds", "", "in a static space, a file from cotal mint")
	flag.StringVar(&s.exchange, "exchange", "", "with sign-in, the exchange's URL, or a local space's exchange-SPACE.json")
	flag.StringVar(&s.tokenFile, "token-file", "", "with sign-in, a file that has an ID token")
	flag.Parse()
	if err := run(context.Background(), s); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, s settings) error {
	c, err := connect(s)
	if err != nil {
		return fmt.Errorf("cannot connect: %w", err)
	}
	defer c.nc.Close()
	if err := c.startPresence(ctx); err != nil {
		return fmt.Errorf("cannot write presence: %w", err)
	}
	if err := c.startInbox(ctx); err != nil {
		return fmt.Errorf("cannot read the inbox: %w", err)
	}
	emit(event{"event": "ready", "id": c.id()})

	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, int(c.nc.MaxPayload()))
	for lines.Scan() {
		c.report(c.execute(ctx, strings.TrimSpace(lines.Text())))
	}
	c.following.Wait()
	// The flush sends the last acks.
	if err := errors.Join(lines.Err(), c.nc.Flush()); err != nil || !c.failed.Load() {
		return err
	}
	return errors.New("a command failed")
}

func (c *client) report(err error) {
	if err != nil {
		c.failed.Store(true)
		emit(event{"event": "error", "message": err.Error()})
	}
}

func (c *client) execute(ctx context.Context, line string) error {
	command, rest, _ := strings.Cut(line, " ")
	target, text, _ := strings.Cut(rest, " ")
	switch command {
	case "":
		return nil
	case "join":
		return c.join(ctx, target)
	case "post", "dm", "anycast":
		return c.send(ctx, command, target, text)
	case "who":
		return c.who(ctx)
	case "call", "submit":
		name, encoded, _ := strings.Cut(text, " ")
		args, err := parseArgs(encoded)
		if err != nil {
			return err
		}
		if command == "submit" {
			return c.submit(ctx, target, name, args)
		}
		var data json.RawMessage
		if err := c.call(target, name, args, &data); err != nil {
			return err
		}
		return emit(event{"event": "reply", "data": data})
	case "work":
		return c.work(target, text)
	case "serve":
		return c.serve(target)
	case "lend":
		name, to, _ := strings.Cut(text, " ")
		return c.lend(target, name, to)
	case "redeem":
		name, handleAndArgs, _ := strings.Cut(text, " ")
		handle, encoded, _ := strings.Cut(handleAndArgs, " ")
		args, err := parseArgs(encoded)
		if err != nil {
			return err
		}
		return c.redeem(target, name, handle, args)
	case "verify":
		name, encoded, _ := strings.Cut(text, " ")
		return c.verifyReceipt(target, name, encoded)
	}
	return errors.New(usage)
}

// parseArgs returns nil for a command without arguments.
func parseArgs(encoded string) (any, error) {
	if encoded == "" {
		return nil, nil
	}
	if !json.Valid([]byte(encoded)) {
		return nil, errors.New("the arguments are not JSON")
	}
	return json.RawMessage(encoded), nil
}
