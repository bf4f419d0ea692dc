package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// The generic functions of this file are compiled once for each call and each importer, so they
// only pass their work on.

// Do makes a call and returns its response.
func Do[In, Out any](ctx context.Context, c *Client, call calls.Call[In, Out], in In) (Out, error) {
	var out Out
	err := c.do(ctx, call.Spec, in, &out)
	return out, err
}

// do decodes the response into the value to which out points.
func (c *Client) do(ctx context.Context, call *calls.Spec, in, out any) error {
	resp, err := c.call(ctx, call, in, "Accept", "application/json")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return decodeAnswer(resp, out)
}

// Follow is like Do, and passes the progress of a long call to report, which may be nil. If the
// call fails for only some groups, it returns the result of the others together with the error.
func Follow[In, Out any](ctx context.Context, c *Client, call calls.Call[In, Out], in In, report func(api.Progress)) (out Out, err error) {
	err = c.follow(ctx, call.Spec, in, &out, report)
	return out, err
}

func (c *Client) follow(ctx context.Context, call *calls.Spec, in, out any, report func(api.Progress)) error {
	if !call.Long {
		return c.do(ctx, call, in, out)
	}

	finished := false
	err := c.stream(ctx, call, in, func(kind string, data []byte) (bool, error) {
		switch kind {
		case "progress":
			var p api.Progress
			if err := json.Unmarshal(data, &p); err == nil && report != nil {
				report(p)
			}
		case "problem":
			_ = json.Unmarshal(data, &struct{ Result any }{out}) // problem reports invalid JSON
			return true, problem(http.StatusOK, bytes.NewReader(data))
		case "result":
			finished = true
			return true, json.Unmarshal(data, out)
		}

		return false, nil
	})
	if err == nil && !finished {
		return errEnded
	}
	return err
}

// Start runs a long call as a job. The job's result is the call's response.
func Start[In, Out any](ctx context.Context, c *Client, call calls.Call[In, Out], in In) (api.Job, error) {
	if !call.Long {
		return api.Job{}, fmt.Errorf("%w: %s is not a job", api.ErrInvalid, call.ID)
	}
	return answer[api.Job](c.call(ctx, call.Spec, in, "Prefer", "respond-async"))
}

// Open makes a call that returns bytes. size is -1 if it is unknown. The caller must close the
// reader.
func Open[In any](ctx context.Context, c *Client, call calls.Call[In, calls.Bytes], in In) (content io.ReadCloser, size int64, err error) {
	resp, err := c.call(ctx, call.Spec, in, "Accept", "*/*")
	if err != nil {
		return nil, 0, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, 0, problem(resp.StatusCode, io.LimitReader(resp.Body, answerBytesMax))
	}
	return resp.Body, resp.ContentLength, nil
}

// all returns the items of every page of a list.
func all[T, In, Out any](ctx context.Context, c *Client, call calls.Call[In, Out], in In) (items []T, err error) {
	type page struct {
		Items []T
		Next  string
	}

	r, err := call.Encode(in)
	if err != nil {
		return nil, err
	}

	for {
		p, err := answer[page](c.send(ctx, call.Spec, r))
		if err != nil {
			return nil, err
		}
		if items = append(items, p.Items...); p.Next == "" {
			return items, nil
		}
		r.Query.Set("cursor", p.Next)
	}
}

// call sends the input of a call, with one more header. The caller closes the body.
func (c *Client) call(ctx context.Context, call *calls.Spec, in any, header, value string) (*http.Response, error) {
	r, err := call.Encode(in)
	if err != nil {
		return nil, err
	}
	r.Header.Set(header, value)
	return c.send(ctx, call, r)
}

func answer[Out any](resp *http.Response, err error) (Out, error) {
	var out Out
	if err == nil {
		defer resp.Body.Close()
		err = decodeAnswer(resp, &out)
	}
	return out, err
}
