package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// eventBytesMax bounds one line of a stream.
const eventBytesMax = 16 << 20

// errEnded says that a stream ended before its result.
var errEnded = fmt.Errorf("%w: the daemon ended the call before its result", api.ErrUnavailable)

// stream makes a call and visits its server-sent events.
func (c *Client) stream(ctx context.Context, call *calls.Spec, in any, visit func(kind string, data []byte) (stop bool, err error)) error {
	resp, err := c.call(ctx, call, in, "Accept", "text/event-stream")
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return decodeAnswer(resp, nil)
	}
	if err = readStream(resp.Body, visit); err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", api.ErrTimeout, context.Cause(ctx))
	}
	return err
}

// IsConnectionLost reports whether the daemon has ended during a call.
func IsConnectionLost(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// readStream parses server-sent events (WHATWG HTML, section 9.2.6) of one data line each until
// visit says stop.
func readStream(r io.Reader, visit func(kind string, data []byte) (stop bool, err error)) error {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 64<<10), eventBytesMax)

	var kind string
	var data []byte
	for sc.Scan() {
		line := sc.Text()
		if line == "" {
			if data != nil {
				if stop, err := visit(kind, data); stop || err != nil {
					return err
				}
			}
			kind, data = "", nil
			continue
		}

		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			kind = value
		case "data":
			data = []byte(value)
		}
	}

	err := sc.Err()
	if err == nil || errors.Is(err, bufio.ErrTooLong) {
		return err
	}
	return fmt.Errorf("the connection to the daemon was lost: %w", err)
}
