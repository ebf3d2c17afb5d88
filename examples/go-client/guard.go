package main

import "strings"

// decide answers another endpoint's host, which asks before it runs a guarded command (§13.6). The example's policy
// allows a text, unless it mentions a secret.
func decide(request object) object {
	text, isText := request["args"].(string)
	if !isText || strings.Contains(text, "secret") {
		return object{"decision": "deny", "reason": "only a text without secrets is allowed"}
	}
	return object{"decision": "allow"}
}
