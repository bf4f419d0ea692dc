package qmp

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// messageMax limits one message. The guest controls what its agent sends.
const messageMax = 8 << 20

// Args are the arguments of a command.
type Args map[string]any

// Command is a request.
type Command struct {
	Name string `json:"execute"`
	Args Args   `json:"arguments,omitempty"`
	ID   uint32 `json:"id,omitempty"`
}

// Error is an error that QEMU or the agent has reported. The command has had no effect.
type Error struct {
	Class       string `json:"class"`
	Description string `json:"desc"`
}

func (e *Error) Error() string { return e.Description }

// Reply is the response to a command.
type Reply struct {
	Return json.RawMessage `json:"return"`
	Error  *Error          `json:"error"`
}

// Decode returns the reply's error, or stores its value in result, which may be nil.
func (r Reply) Decode(result any) error {
	switch {
	case r.Error != nil:
		return r.Error
	case result == nil:
		return nil
	}
	return json.Unmarshal(r.Return, result)
}

// Conn is a connection to a monitor or an agent, either of which serves one connection at a time.
// It is safe for concurrent use. After a command has been interrupted by its context, all later
// ones fail.
type Conn struct {
	conn *net.UnixConn

	mu     sync.Mutex
	lines  *bufio.Scanner
	nextID uint32
}

// Dial connects to the QMP monitor at a Unix socket.
func Dial(ctx context.Context, socket string) (*Conn, error) {
	return dial(ctx, socket, "", Command{Name: "qmp_capabilities"})
}

// DialAgent connects to the guest agent at a Unix socket.
func DialAgent(ctx context.Context, socket string) (*Conn, error) {
	// The invalid byte makes the agent discard a partial command of an earlier client.
	return dial(ctx, socket, "\xff", Command{Name: "guest-ping"})
}

func dial(ctx context.Context, socket, preamble string, first Command) (*Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	for errors.Is(err, unix.EAGAIN) { // other clients fill the socket's short queue
		time.Sleep(5 * time.Millisecond)
		conn, err = new(net.Dialer).DialContext(ctx, "unix", socket)
	}

	if err != nil {
		return nil, err
	}

	// The first ID is random, because replies to an earlier client may still arrive.
	c := &Conn{conn: conn.(*net.UnixConn), lines: bufio.NewScanner(conn), nextID: 1 + rand.Uint32N(1<<30)}
	c.lines.Buffer(nil, messageMax)
	if _, err = io.WriteString(conn, preamble); err == nil {
		err = c.Run(ctx, first.Name, nil, nil)
	}

	if err != nil {
		c.Close()
		return nil, err
	}

	return c, nil
}

// Run runs a command and stores its value in result, which may be nil.
func (c *Conn) Run(ctx context.Context, name string, args Args, result any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer context.AfterFunc(ctx, func() { c.conn.SetDeadline(time.Unix(1, 0)) })()

	c.nextID++
	reply, err := c.exchange(Command{Name: name, Args: args, ID: c.nextID})
	if err != nil {
		return fmt.Errorf("%s: %w", name, cmp.Or(ctx.Err(), err))
	}
	if err := reply.Decode(result); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// exchange sends a command and skips all messages before its reply: the greeting, events, and
// replies to others.
func (c *Conn) exchange(command Command) (Reply, error) {
	if err := json.NewEncoder(c.conn).Encode(command); err != nil {
		return Reply{}, err
	}

	for c.lines.Scan() {
		var message struct {
			Reply
			ID uint32 `json:"id"`
		}
		if json.Unmarshal(c.lines.Bytes(), &message) == nil && message.ID == command.ID {
			return message.Reply, nil
		}
	}

	return Reply{}, cmp.Or(c.lines.Err(), io.ErrUnexpectedEOF)
}

// Peer returns the process and the user that created the socket.
func (c *Conn) Peer() (cred *unix.Ucred, err error) {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	failed := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return cred, cmp.Or(failed, err)
}

// Close closes the connection.
func (c *Conn) Close() { c.conn.Close() }
