// Package once stores the responses of creating calls by idempotency key
// (draft-ietf-httpapi-idempotency-key-header), so that a client can repeat a call whose response
// was lost without creating the resource twice. The responses are held in memory. After a restart,
// a repeated call is treated as a new one and finds the resource that the first call created.
package once
