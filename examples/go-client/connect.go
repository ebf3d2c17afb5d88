package main

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const timeout = 20 * time.Second

type settings struct{ server, space, actor, role, creds, exchange, tokenFile string }

// identity is the principal (§2) and its lifecycle (§13.1).
type identity struct {
	space, owner, actor, uid, role string
	open                           bool
}

func (me identity) id() string { return me.owner + "." + me.actor }

func (me identity) ref() ref { return ref{ID: me.id(), Name: me.actor, Role: me.role} }

// subject joins tokens under the space's prefix.
func (me identity) subject(tokens ...string) string {
	return "cotal." + me.space + "." + strings.Join(tokens, ".")
}

// consumerName is the name of one of this lifecycle's consumers (§8).
func (me identity) consumerName(kind string) string {
	return kind + "_" + me.owner + "-" + me.actor + "-" + me.uid
}

// nonce returns 128 random bits, in a form that is also valid as a message id and a lifecycle UID.
func nonce() string {
	random := make([]byte, 16)
	if _, err := rand.Read(random); err != nil {
		panic(err)
	}
	return hex.EncodeToString(random)
}

func connect(s settings) (*client, error) {
	login := openLogin
	if s.creds != "" {
		login = staticLogin
	} else if s.exchange != "" {
		login = signIn
	}
	me, options, err := login(s)
	if err != nil {
		return nil, err
	}
	// Without this handler, a denied request would look like a timeout.
	report := nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { log.Print(err) })
	nc, err := nats.Connect(s.server, append(options, report, nats.Timeout(timeout), nats.MaxReconnects(-1))...)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(timeout))
	return &client{identity: me, nc: nc, js: js, joined: map[string]bool{}, seen: map[string]bool{}}, err
}

// openLogin starts a new lifecycle. A client that stores its UID keeps its inbox between runs.
func openLogin(s settings) (identity, []nats.Option, error) {
	me := identity{space: s.space, owner: "local", actor: s.actor, uid: nonce(), role: s.role, open: true}
	if !principalForm.MatchString(me.id()) {
		return me, nil, errors.New("an actor has only letters, digits and _")
	}
	return me, []nats.Option{nats.CustomInboxPrefix("_INBOX_" + nonce())}, nil
}

// staticLogin reads the identity from the user JWT in a credentials file.
func staticLogin(s settings) (identity, []nats.Option, error) {
	file, err := os.ReadFile(s.creds)
	if err != nil {
		return identity{}, nil, err
	}
	var claims struct {
		Sub, Name string
		Nats      struct{ Tags []string }
	}
	_, afterHeader, _ := strings.Cut(string(file), ".")
	encoded, _, _ := strings.Cut(afterHeader, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(encoded)
	if json.Unmarshal(payload, &claims) != nil || !principalForm.MatchString(claims.Name) {
		return identity{}, nil, fmt.Errorf("%s is not a credentials file from cotal mint", s.creds)
	}
	tags := map[string]string{}
	for _, tag := range claims.Nats.Tags {
		name, value, _ := strings.Cut(tag, ":")
		tags[name] = value
	}
	owner, actor, _ := strings.Cut(claims.Name, ".")
	me := identity{space: tags["space"], owner: owner, actor: actor, uid: tags["uid"], role: tags["role"]}
	return me, []nats.Option{nats.UserCredentials(s.creds), nats.CustomInboxPrefix("_INBOX_" + claims.Sub)}, nil
}

// signIn connects with the sentinel as the user JWT and a bearer as the token (§10).
func signIn(s settings) (identity, []nats.Option, error) {
	first, err := exchange(s)
	if err != nil {
		return identity{}, nil, err
	}
	me := identity{space: s.space, owner: first.Owner, actor: first.Actor, uid: first.LifecycleUID, role: first.Grant.Role}
	current, reconnecting := first, false
	// The broker closes the connection when the bearer expires, and nats.go then asks for a token again.
	bearer := func() string {
		if reconnecting {
			if next, err := exchange(s); err != nil {
				log.Print(err)
			} else {
				current = next
			}
		}
		reconnecting = true
		return current.Bearer
	}
	sentinel := func() (string, error) { return first.Sentinel, nil }
	noSignature := func([]byte) ([]byte, error) { return nil, nil }
	connID := nonce()
	return me, []nats.Option{
		nats.UserJWT(sentinel, noSignature),
		nats.TokenHandler(bearer),
		nats.Name(connID),
		nats.CustomInboxPrefix("_INBOX_" + connID),
	}, nil
}

type exchangeReply struct {
	Bearer, Sentinel, Owner, Actor, LifecycleUID string
	Grant                                        struct{ Role string }
}

// exchange trades an ID token for a bearer. Without a token file, it asks a local space's development issuer.
func exchange(s settings) (reply exchangeReply, err error) {
	listener := exchangeListener{URL: strings.TrimSuffix(s.exchange, "/")}
	if !strings.Contains(s.exchange, "://") {
		file, err := os.ReadFile(s.exchange)
		if err != nil {
			return reply, err
		}
		if json.Unmarshal(file, &listener) != nil {
			return reply, fmt.Errorf("%s is not an exchange file", s.exchange)
		}
	}
	var user struct{ IDToken string }
	if s.tokenFile != "" {
		var file []byte
		file, err = os.ReadFile(s.tokenFile)
		user.IDToken = strings.TrimSpace(string(file))
	} else if listener.AccessSecret != "" {
		err = listener.post("/dev/token", map[string]string{}, &user)
	} else {
		err = errors.New("name a file that has your ID token with -token-file")
	}
	if err != nil {
		return reply, err
	}
	err = listener.post("/exchange", map[string]string{"space": s.space, "actor": s.actor, "idToken": user.IDToken}, &reply)
	return reply, err
}

// exchangeListener is an HTTP listener of the exchange. Only the loopback one has an access secret.
type exchangeListener struct {
	URL          string
	AccessSecret string `json:"capability"`
}

func (listener exchangeListener) post(path string, body map[string]string, reply any) error {
	encoded, _ := json.Marshal(body)
	request, err := http.NewRequest(http.MethodPost, listener.URL+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if listener.AccessSecret != "" {
		request.Header.Set("X-Cotal-Capability", listener.AccessSecret)
	}
	response, err := (&http.Client{Timeout: timeout}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		refusal, _ := io.ReadAll(io.LimitReader(response.Body, 4096))
		return fmt.Errorf("%s answered %s: %s", path, response.Status, refusal)
	}
	return json.NewDecoder(response.Body).Decode(reply)
}
