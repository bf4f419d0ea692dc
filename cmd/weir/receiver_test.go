package main

import (
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// weir alert add sends its test message to a mail server.
//
//weir:no-race
func TestAlertAddMail(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var server sync.WaitGroup
	var received string
	server.Go(func() { received = receiveMail(l) })

	t.Cleanup(func() {
		_ = l.Close()
		server.Wait()
		for _, want := range []string{"MAIL FROM:<weir@example.com>", "RCPT TO:<a@example.com>", "RCPT TO:<b@example.com>", "Subject:"} {
			if !strings.Contains(received, want) {
				t.Errorf("the server has not received %q:\n%s", want, received)
			}
		}
	})

	p := scriptParams()
	p.Files = []string{"testdata/mail/add.txtar"}
	setUp := p.Setup
	p.Setup = func(e *testscript.Env) error {
		e.Setenv("MAIL_SERVER", l.Addr().String())
		return setUp(e)
	}

	testscript.Run(t, p)
}

// receiveMail serves one SMTP connection, and returns the commands and the message that the client
// has sent.
func receiveMail(l net.Listener) (received string) {
	conn, err := l.Accept()
	if err != nil {
		return ""
	}

	c := textproto.NewConn(conn)
	defer c.Close()

	for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
		line, err := c.ReadLine()
		if err != nil {
			break
		}
		received, reply = received+line+"\n", "250 ok"
		if line == "QUIT" {
			reply = "221 bye"
		} else if line == "DATA" && c.PrintfLine("354 send it") == nil {
			message, _ := c.ReadDotBytes() // a part of the message fails the test
			received += string(message)
		}
	}

	return received
}
