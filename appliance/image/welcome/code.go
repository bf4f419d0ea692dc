package welcome

import (
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// A code has 46 bits. With at most guessesMax × guessersMax guesses in a window, an attacker needs
// over 50,000 years on average.
const (
	codeAlphabet = "ACDEFGHJKLMNPRTUVWXY34679" // without characters that look like others
	codeLength   = 10

	// The screen shows a new code after this time. The previous code stays valid for as long again,
	// so that a form that has just been opened can be completed.
	codeRenewal = time.Hour

	guessWindow = time.Minute
	guessesMax  = 5   // wrong codes from one address
	guessersMax = 256 // addresses with wrong codes
)

var (
	errWrongCode = fmt.Errorf("%w: this needs the token that the appliance's screen shows", api.ErrUnauthorized)
	errGuessing  = fmt.Errorf("%w: too many wrong tokens were tried; wait for a minute", api.ErrTooMany)
)

func newCode() string {
	var code []byte
	for len(code) < codeLength {
		var b [1]byte
		rand.Read(b[:])
		if int(b[0]) < len(codeAlphabet) {
			code = append(code, codeAlphabet[b[0]])
		}
	}
	return string(code)
}

// codeChecker limits the wrong codes of each address, so that one client cannot lock out the owner.
// It is safe for concurrent use.
type codeChecker struct {
	mu struct {
		sync.Mutex
		code, previous string
		since          time.Time
		wrong          map[string]int
	}
}

// renew returns a new code, and invalidates the one before the present one.
func (c *codeChecker) renew() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.previous = c.mu.code
	c.mu.code = newCode()
	return c.mu.code
}

func (c *codeChecker) current() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.code
}

func (c *codeChecker) check(given, address string, now time.Time) error {
	given = strings.ToUpper(strings.TrimSpace(given))
	if given == "" {
		return errWrongCode
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if now.Sub(c.mu.since) >= guessWindow {
		c.mu.since = now
		c.mu.wrong = map[string]int{}
	}

	if c.mu.wrong[address] >= guessesMax || len(c.mu.wrong) >= guessersMax {
		return errGuessing
	}

	if !equalSecrets(given, c.mu.code) && !equalSecrets(given, c.mu.previous) {
		c.mu.wrong[address]++
		return errWrongCode
	}

	return nil
}

func equalSecrets(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
