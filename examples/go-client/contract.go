package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
)

// contract has the documents of the example's endpoint, whose commands all take and return a string (§13.7).
type contract struct {
	artifacts                 []string
	textDigest, clusterDigest string
	descriptor                object
}

func newContract(endpoint string) *contract {
	k := &contract{}
	k.textDigest = k.closure(object{"type": "string"})
	ceiling := object{"maxBytes": 65536, "maxDepth": 8, "maxItems": 100}
	pool := object{"capacity": 1000, "leaseMs": 60_000, "expiryMs": 86_400_000, "maxAttempts": 5}
	commands := []object{
		{"name": "upper", "class": "ephemeral", "effect": "read"},
		{"name": "upper-action", "class": "journal", "effect": "write", "admissionCeiling": ceiling, "action": object{}},
		{"name": "upper-pool", "class": "journal", "effect": "write", "admissionCeiling": ceiling, "pool": pool},
	}
	urn := endpoint + ".v1"
	var described []object
	for _, command := range commands {
		maps.Copy(command, object{"targeted": false, "inputDigest": k.textDigest, "outputDigest": k.textDigest})
		entry := object{"cluster": urn, "contractDigest": k.closure(object{"v": 1, "urn": urn, "command": command})}
		maps.Copy(entry, command)
		described = append(described, entry)
	}
	k.clusterDigest = k.closure(object{
		"urn": urn, "revision": 1, "commands": commands, "attributes": []object{}, "events": []object{},
	})
	k.descriptor = object{
		"endpoint": endpoint, "protocol": object{"v": 2}, "commands": described,
		"clusters": []object{{"urn": urn, "revision": 1, "digest": k.clusterDigest}},
	}
	return k
}

// closure adds a document that references no other, and its manifest. It returns the manifest's digest.
func (k *contract) closure(document object) string {
	root := k.add(document)
	return k.add(object{"v": 1, "root": root, "members": []string{root}})
}

// add relies on json.Marshal sorting keys. Documents with <, >, & or other than ASCII need an RFC 8785 library.
func (k *contract) add(document object) string {
	text, _ := json.Marshal(document)
	k.artifacts = append(k.artifacts, string(text))
	return fmt.Sprintf("sha256:%x", sha256.Sum256(text))
}
