// Package dedup lets a gateway reference content that the cluster already stores instead of sending
// it. The protocol calls this lending. The gateway must prove that it has the content.
package dedup
