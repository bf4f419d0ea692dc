package consensus

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// raftLogger returns a logger for hashicorp/raft that writes to log.
func raftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Debug})
	l.RegisterSink(slogSink{log})
	return l
}

type slogSink struct{ log *slog.Logger }

// Accept implements hclog.SinkAdapter. Raft logs every election and every unreachable peer, so its
// messages are demoted to debug level and its errors to warnings. Failures that matter reach
// callers as errors anyway. Errors from connections that this node closed are logged at debug
// level.
func (s slogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Error && !closedByUs(args) {
		to = slog.LevelWarn
	}
	s.log.Log(context.Background(), to, "raft: "+msg, withErrKey(args)...)
}

// withErrKey returns the keys and values of a message with "err" in place of Raft's key "error".
func withErrKey(args []any) []any {
	args = slices.Clone(args)
	for i := 0; i < len(args); i += 2 {
		if args[i] == "error" {
			args[i] = "err"
		}
	}
	return args
}

// closedByUs reports whether a log message is about a connection that this node closed.
func closedByUs(args []any) bool {
	for _, a := range args {
		if err, ok := a.(error); ok && errors.Is(err, net.ErrClosed) {
			return true
		}
	}
	return false
}
