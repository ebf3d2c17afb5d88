package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// lend asks the auth service to sign a handle that lets another actor call one command for an hour (§13.6).
func (c *client) lend(endpoint, command, to string) error {
	grant := object{"endpoint": endpoint, "commands": []object{{"name": command}}}
	var issued struct{ Handle string }
	if err := c.call("auth", "handle-issue", object{"to": to, "grants": []object{grant}}, &issued); err != nil {
		return err
	}
	return emit(event{"event": "handle", "handle": issued.Handle})
}

// redeem calls a lent command, on a second connection that has only the handle's rights.
func (c *client) redeem(endpoint, command, handle string, args any) error {
	op, err := c.resolveFromRegistry(endpoint, command)
	if err != nil {
		return err
	}
	key, err := nkeys.CreateUser(nkeys.AlgEd25519)
	if err != nil {
		return err
	}
	userKey, _ := key.PublicKey()
	var redeemed struct{ Sentinel string }
	if err := c.call("auth", "handle-redeem", object{"handle": handle, "userKey": userKey}, &redeemed); err != nil {
		return err
	}
	sentinel := func() (string, error) { return redeemed.Sentinel, nil }
	nc, err := nats.Connect(c.nc.ConnectedUrl(), nats.UserJWT(sentinel, key.Sign), nats.Name("delegated"),
		nats.CustomInboxPrefix("_INBOX_"+c.uid+"_"+userKey), nats.Timeout(timeout))
	if err != nil {
		return err
	}
	defer nc.Close()
	holder := &client{identity: c.identity, nc: nc}
	var data json.RawMessage
	if err := holder.invoke(op, args, &data); err != nil {
		return err
	}
	return emit(event{"event": "reply", "data": data})
}

// resolveFromRegistry finds a command that describe hides, because this actor's own grant does not allow it.
func (c *client) resolveFromRegistry(endpoint, command string) (op, error) {
	digests, err := c.latestClusters(endpoint)
	if err != nil {
		return op{}, err
	}
	for _, digest := range digests {
		var manifest struct{ Root string }
		var cluster struct {
			Commands []struct{ Name, InputDigest, OutputDigest string }
		}
		if err := c.readArtifact(digest, &manifest); err != nil {
			return op{}, err
		}
		if err := c.readArtifact(manifest.Root, &cluster); err != nil {
			return op{}, err
		}
		for _, declared := range cluster.Commands {
			if declared.Name == command {
				return op{endpoint, command, declared.InputDigest, declared.OutputDigest}, nil
			}
		}
	}
	return op{}, fmt.Errorf("%s has no registered command %s", endpoint, command)
}

// latestClusters returns the cluster digests of the instance that registered last.
func (c *client) latestClusters(endpoint string) (digests []string, err error) {
	latest := -1
	for args := (object{}); ; {
		var page struct {
			Cursor    *uint64
			Endpoints []struct {
				Endpoint             string
				RegistrationRevision int
				ClusterDigests       []string
			}
		}
		if err := c.call("delivery", "endpoints", args, &page); err != nil {
			return nil, err
		}
		for _, listed := range page.Endpoints {
			if listed.Endpoint == endpoint && listed.RegistrationRevision > latest {
				latest, digests = listed.RegistrationRevision, listed.ClusterDigests
			}
		}
		if page.Cursor == nil {
			return digests, nil
		}
		args["cursor"] = *page.Cursor
	}
}

func (c *client) readArtifact(digest string, document any) error {
	var answer struct{ Artifacts []struct{ Text string } }
	if err := c.call("delivery", "artifacts", object{"digests": []string{digest}}, &answer); err != nil {
		return err
	}
	if len(answer.Artifacts) != 1 || digestOf([]byte(answer.Artifacts[0].Text)) != digest {
		return fmt.Errorf("the document %s is missing, or does not match its digest", digest)
	}
	return json.Unmarshal([]byte(answer.Artifacts[0].Text), document)
}

func digestOf(text []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(text)) }
