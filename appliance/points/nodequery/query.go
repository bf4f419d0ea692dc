package nodequery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
)

// Request is what the function of a query works with.
type Request struct {
	Cluster *cluster.Client // a client in the process of a node
	Points  []*rpc.Point    // at least one
	Report  func(api.Progress)
}

// Point looks up the point with the given index.
func (r Request) Point(ctx context.Context, i int) (*rpc.PointInfo, error) {
	if i >= len(r.Points) {
		return nil, fmt.Errorf("%w: the query has only %d points", api.ErrInvalid, len(r.Points))
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	return cluster.FindPoint(ctx, r.Cluster.Calls, r.Points[i].GetGroup(), cluster.ExactLabel(r.Points[i]))
}

// Content writes the bytes that follow the result of a query. It must write the same ones each time.
type Content func(io.Writer) error

// Query is work that a node does. In and Out travel as JSON, so text that may not be UTF-8 needs the
// type []byte. Between releases, they may only gain fields.
type Query[In, Out any] struct {
	Name      string
	Assembles bool // the query may assemble points, so the node's audit log records who has asked

	// Run returns the result, and the content if there is any. in comes from a gateway, and is not
	// trusted.
	Run func(ctx context.Context, r Request, in In) (Out, Content, error)
}

// Ask returns the result of a query that has no content. report may be nil.
func (q Query[In, Out]) Ask(ctx context.Context, c *cluster.Client, in In, report func(api.Progress),
	points ...*rpc.Point) (Out, error) {
	if report == nil {
		report = func(api.Progress) {}
	}
	if c.LocalNode != nil {
		out, _, err := q.Run(ctx, Request{Cluster: c, Points: points, Report: report}, in)
		return out, err
	}

	out, rest, err := q.open(ctx, rpc.NewQueriesClient(c.Conn), c.Line.Reads, in, report, points)
	if err != nil {
		return out, err
	}
	defer rest.Close()

	_, err = io.Copy(io.Discard, rest) // verifies the checksum
	return out, err
}

// Open sends the query to a node, and returns the result and the content. The content is verified
// only when Read returns io.EOF. The caller must close it.
func (q Query[In, Out]) Open(ctx context.Context, c *cluster.Client, in In, point *rpc.Point) (Out, io.ReadCloser, error) {
	return q.open(ctx, rpc.NewQueriesClient(c.Conn), c.Line.Reads, in, func(api.Progress) {}, []*rpc.Point{point})
}

func (q Query[In, Out]) open(ctx context.Context, calls rpc.QueriesClient, pool *readahead.Pool, in In,
	report func(api.Progress), points []*rpc.Point) (out Out, _ io.ReadCloser, _ error) {
	input, err := json.Marshal(in)
	if err != nil {
		return out, nil, err
	}

	request := &rpc.AnswerRequest{Query: q.Name, Input: input, Points: points}
	answer, err := openAnswer(ctx, calls, pool, request, report)
	if err != nil {
		return out, nil, err
	}

	result, err := answer.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(result, &out)
	}
	if err != nil {
		answer.Close()
		return out, nil, err
	}
	return out, answer, nil
}

// Handler is a Query in the form that a Server needs.
type Handler struct {
	name      string
	assembles bool
	write     func(ctx context.Context, r Request, input []byte, w io.Writer) error
}

// Handler returns the node's side of the query.
func (q Query[In, Out]) Handler() Handler {
	return Handler{name: q.Name, assembles: q.Assembles, write: q.writeAnswer}
}

func (q Query[In, Out]) writeAnswer(ctx context.Context, r Request, input []byte, w io.Writer) error {
	var in In
	if err := json.Unmarshal(input, &in); err != nil {
		return fmt.Errorf("%w: the input of query %s: %w", api.ErrInvalid, q.Name, err)
	}

	out, content, err := q.Run(ctx, r, in)
	if err != nil {
		return err
	}

	if err := json.NewEncoder(w).Encode(out); err != nil || content == nil {
		return err
	}
	return content(w)
}
