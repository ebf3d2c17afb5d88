package main

import (
	"encoding/json"
	"maps"
)

// contract has the documents of the example's endpoint (§13.7). Its commands take and return a string, except for
// the guard's decide, which takes and returns an object.
type contract struct {
	artifacts     []string
	clusterDigest string
	// schemaDigests has, by command, the digest of both its input and its output.
	schemaDigests map[string]string
	descriptor    object
}

func newContract(endpoint string) *contract {
	k := &contract{}
	text := k.closure(object{"type": "string"})
	k.schemaDigests = map[string]string{
		"decide": k.closure(object{"type": "object"}), "upper": text, "upper-action": text, "upper-pool": text,
	}
	ceiling := object{"maxBytes": 65536, "maxDepth": 8, "maxItems": 100}
	pool := object{"capacity": 1000, "leaseMs": 60_000, "expiryMs": 86_400_000, "maxAttempts": 5}
	commands := []object{
		{"name": "decide", "class": "ephemeral", "effect": "read"},
		{"name": "upper", "class": "ephemeral", "effect": "read"},
		{"name": "upper-action", "class": "journal", "effect": "write", "admissionCeiling": ceiling, "action": object{}},
		{"name": "upper-pool", "class": "journal", "effect": "write", "admissionCeiling": ceiling, "pool": pool},
	}
	urn := endpoint + ".v1"
	var described []object
	for _, command := range commands {
		schema := k.schemaDigests[command["name"].(string)]
		maps.Copy(command, object{"targeted": false, "inputDigest": schema, "outputDigest": schema})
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
	return digestOf(text)
}
