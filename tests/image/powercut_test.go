package image

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestPowerCuts cuts the power while the data disk is formatted, at a random later flush of the
// set-up, during a repeated set-up, and while the file system grows. Each cut loses the data disk's
// unflushed writes. The appliance must start, and keep its volume. The test also covers a join that
// fails, a set-up by the API, and a change of the address at the screen.
//
//weir:full-only
func TestPowerCuts(t *testing.T) {
	inSite(t, nil, func(s *site) {
		const smallDisk = 4 << 30
		rng := testenv.Rand(t)
		a := s.deploy("trial", *built)
		a.cached = true
		s.must(os.Truncate(a.data, smallDisk))
		a.powerOn()
		a.interruptSetup(1)
		a.powerOn()
		a.failToJoin()
		a.interruptSetup(2 + rng.Int64N(30))
		a.powerOn()

		if finished := a.sees(setupLink + `|up: ok`)[1] == ""; finished {
			a.reopenSetup()
		}

		link := a.sees(setupLink)
		url := link[1]
		reply, err := call(t.Context(), "POST", url+"/api/v1/appliance/setup", link[3], a.trialRequest(link))
		s.must(err)
		var result api.SetupResult
		s.must(json.Unmarshal(reply, &result))
		_, err = call(t.Context(), "POST", url+"/api/v1/volumes", result.Consoles[0].APIToken, `{"name": "web", "size": 33554432, "access": {"hosts": [{"name": "all"}]}}`)
		s.must(err)
		volume := "nbd://" + link[2] + "/web"
		s.onVolume(volume, writeData)

		a.reopenSetup()
		a.interruptSetup(2 + rng.Int64N(10))

		// The kernel grows a file system by initializing the new block groups in ascending order.
		s.must(os.Truncate(a.data, 200<<30))
		a.powerOn()
		a.cutPowerWhen(func(d diskStats) bool { return d.HighestWrite > 5*smallDisk })
		a.powerOn()
		a.sees(`up: ok`)
		s.onVolume(volume, checkData)
		s.browse(url, "see the capacity", facts{"gib": "200"})

		for _, answer := range [][2]string{{"weir>", "n"}, {"DHCP:", "10.77.0.9/24"}, {"(Gateway|Router).*:", ""}, {"spaces:", ""}, {"default:", ""}} {
			a.answers(answer[0], answer[1])
		}

		a.sees(`up: ok, https://10.77.0.9:8480`)
		s.onVolume("nbd://10.77.0.9/web", checkData)
		a.cutPower()
		s.run("e2fsck", "-p", "-E", "journal_only", a.data)

		// Linux sets this flag while the file system is mounted. The replay leaves it, and the
		// check would call it an error.
		s.run("debugfs", "-w", "-R", "feature -orphan_present", a.data)
		s.run("e2fsck", "-f", "-n", a.data)
	})
}

// failToJoin submits the form with a static address, and a token whose standby site does not exist.
func (a *appliance) failToJoin() {
	token, err := enroll.NewToken("gateway", nil, []string{harness.HubAddress + ":8481"})
	a.must(err)
	link := a.sees(setupLink)
	a.browse(link[1], "fail to join", facts{"token": link[3], "join": token.String(), "address": "10.77.0.20/24"})
	a.sees("last error: ")
}

func (a *appliance) reopenSetup() {
	a.sees("up: ok")
	a.answers("weir>", "s")
	a.answers(`\[yes/no\]`, "yes")
}

// trialRequest returns the body of the call that sets up a trial. link has the submatches of
// setupLink.
func (a *appliance) trialRequest(link []string) string {
	reply, err := call(a.t.Context(), "GET", link[1]+"/api/v1/appliance", link[3], "")
	a.must(err)
	var state api.SetupState
	a.must(json.Unmarshal(reply, &state))

	i := slices.IndexFunc(state.Disks, func(d api.SetupDisk) bool { return d.Reason == "" || d.HasData })
	if i < 0 {
		a.t.Fatalf("no disk can be used: %s", reply)
	}

	body, err := json.Marshal(api.SetupRequest{
		Role:     api.ApplianceTrial,
		Hostname: a.name,
		Password: password,
		DataDisk: state.Disks[i].ID,
	})
	a.must(err)
	return string(body)
}

// interruptSetup starts a set-up, and cuts the power when it has flushed the data disk that many
// times and has written again.
func (a *appliance) interruptSetup(flushes int64) {
	link := a.sees(setupLink)
	request := a.trialRequest(link)
	before, err := a.dataStats()
	a.must(err)
	ctx, cancel := context.WithCancel(a.t.Context())
	var calling sync.WaitGroup
	defer calling.Wait()
	defer cancel()

	calling.Go(func() {
		if _, err := call(ctx, "POST", link[1]+"/api/v1/appliance/setup", link[3], request); ctx.Err() == nil {
			a.t.Errorf("the set-up has ended before the power cut: %v", err)
		}
	})

	a.cutPowerWhen(func(d diskStats) bool { return d.Flushes >= before.Flushes+flushes && d.Writes > before.Writes+flushes })
}

// diskStats are QEMU's counters of a disk since power-on.
type diskStats struct {
	Writes       int64 `json:"wr_operations"`
	Flushes      int64 `json:"flush_operations"`
	HighestWrite int64 `json:"wr_highest_offset"`
}

func (a *appliance) dataStats() (diskStats, error) {
	reply, err := a.qmp(`{"execute": "query-blockstats"}`)
	if err != nil {
		return diskStats{}, err
	}

	var disks []struct {
		Device string
		Stats  diskStats
	}

	a.must(json.Unmarshal(reply, &disks))
	for _, d := range disks {
		if d.Device == dataDrive {
			return d.Stats, nil
		}
	}

	return diskStats{}, errors.New("QEMU has no data disk")
}

func (a *appliance) cutPowerWhen(due func(diskStats) bool) {
	var stats diskStats
	a.await("the power cut is due", 20*time.Millisecond, func() (err error) {
		if stats, err = a.dataStats(); err == nil && !due(stats) {
			err = fmt.Errorf("the data disk is at %+v", stats)
		}
		return err
	})
	a.cutPower()
	a.t.Logf("the power was cut at %+v", stats)
}

// call makes a request to an appliance, whose certificate is self-signed, and returns the body of a
// successful response.
func call(ctx context.Context, method, url, token, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}

	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: patience}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	reply, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, url, response.Status, reply)
	}
	return reply, err
}
