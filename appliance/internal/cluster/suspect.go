package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// suspectMember begins the last member of a stored machine definition, which lists the group's
// suspect points. Nodes store definitions unread, and earlier releases ignore the member.
const suspectMember = `,"suspect_points":`

// suspectWait is short, because a recovery must not wait for a warning.
const suspectWait = 5 * time.Second

// WithSuspect returns an encoded machine definition that also carries the spans.
func WithSuspect(definition []byte, spans []api.SuspectPoints) []byte {
	list, err := json.Marshal(spans)
	if err != nil || len(spans) == 0 || len(definition) == 0 {
		return definition
	}
	return slices.Concat(definition[:len(definition)-1], []byte(suspectMember), list, []byte("}"))
}

// withoutSuspect reverses WithSuspect.
func withoutSuspect(stored []byte) []byte {
	if definition, _, found := bytes.Cut(stored, []byte(suspectMember)); found {
		return append(slices.Clip(definition), '}')
	}
	return stored
}

// SuspectPoints returns the spans that a group's gateway has sent with the newest point, or none if
// the cluster does not answer.
func (c *Client) SuspectPoints(ctx context.Context, group []byte) []api.SuspectPoints {
	spans, _ := c.ReadSuspectPoints(ctx, group)
	return spans
}

// ReadSuspectPoints is like SuspectPoints, but returns an error if the cluster does not answer.
func (c *Client) ReadSuspectPoints(ctx context.Context, group []byte) ([]api.SuspectPoints, error) {
	ctx, cancel := context.WithTimeout(ctx, suspectWait)
	defer cancel()
	var definition struct {
		Spans []api.SuspectPoints `json:"suspect_points"`
	}
	stored, err := c.storedMachine(ctx, group, 0)
	if err != nil || json.Unmarshal(stored, &definition) != nil {
		return nil, err
	}
	return definition.Spans, nil
}
