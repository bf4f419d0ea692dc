package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// prometheusConfig scrapes often, so that rates over some seconds have samples. The rules are those
// of docs/monitoring.
const prometheusConfig = `
global: {scrape_interval: 250ms, evaluation_interval: 250ms}
rule_files: [%q]
scrape_configs:
  - job_name: weir
    authorization: {credentials_file: %q}
    static_configs: [{targets: [%q]}]
`

// mayBeEmpty lists the dashboard metrics that only some systems have, with the reason.
var mayBeEmpty = map[string]string{"weir_lag_objective_seconds": "nobody has set an objective for the group"}

// Debian's Prometheus scrapes a running system, finds samples for every dashboard query, loads
// every rule, and fires the alert that relays Weir's own alerts. The scraped metrics match
// docs/metrics.md.
//
//weir:extra
func TestPrometheus(t *testing.T) {
	testenv.Need(t, "prometheus", "fio")
	ctx := testContext(t, 4*time.Minute)
	dir := t.TempDir()
	config := filepath.Join(dir, "weir.yaml")
	writeText(t, config, "alerts: {rules: {capacity: {limit: 0.000001, for: 1s}}}\n") // fires on every machine
	d := start(t, ctx, upSpec(t, "--volume", "v:64M", "--disk", "v:raw:"+filepath.Join(dir, "v.img"), "--epoch", "250ms", "--config", config))
	base := startPrometheus(t, ctx, dir, d)

	load, stop := context.WithCancel(ctx)
	defer stop()

	c := exec.CommandContext(load, "fio", "--name=load", "--ioengine=nbd", "--uri="+nbdURI(d, "v"), "--rw=randrw", "--bs=4k", "--size=64m", "--fsync=16",
		"--time_based", "--runtime=180", "--rate_iops=200")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		stop()
		_ = c.Wait() // it was killed
	}()

	p := &prometheus{base}
	for _, x := range dashboardQueries(t) {
		p.until(t, ctx, x.panel+": "+x.expr, func() error { return p.shows(ctx, x) })
	}

	p.until(t, ctx, "the alert", func() error {
		return p.has(ctx, `ALERTS{alertname="WeirAlert",alertstate="firing",rule="capacity"}`)
	})

	p.checkRules(t, ctx)
	checkScrape(t, ctx, d)
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// monitoringFile returns the path of a file shipped in docs.
func monitoringFile(t *testing.T, name string) string {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(root, "docs", name)
}

// startPrometheus starts a server that runs until the test ends, and returns its address.
func startPrometheus(t *testing.T, ctx context.Context, dir string, d *harness.Daemon) string {
	t.Helper()
	addr := testenv.Address(t)
	config := filepath.Join(dir, "prometheus.yml")
	writeText(t, config, fmt.Sprintf(prometheusConfig, monitoringFile(t, "monitoring/alerts.yml"), filepath.Join(d.Data, "run", "token"), d.Addresses.Admin))

	log, err := os.Create(filepath.Join(dir, "prometheus.log"))
	if err != nil {
		t.Fatal(err)
	}

	c := exec.Command("prometheus", "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "tsdb"), "--web.listen-address="+addr)
	c.Stdout, c.Stderr = log, log
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM)
		_ = c.Wait() // it was told to exit
		_ = log.Close()
		if t.Failed() {
			b, _ := os.ReadFile(log.Name()) // a partial log is fine
			t.Logf("%s", b[max(0, len(b)-4000):])
		}
	})

	if err := harness.WaitListening(ctx, addr); err != nil {
		t.Fatal(err)
	}
	return "http://" + addr
}

// query is a dashboard panel's expression and legend format.
type query struct{ panel, expr, legend string }

// dashboardQueries are the queries of the dashboard with its variables filled in.
func dashboardQueries(t *testing.T) (out []query) {
	t.Helper()
	b, err := os.ReadFile(monitoringFile(t, "monitoring/dashboard.json"))
	if err != nil {
		t.Fatal(err)
	}

	var board struct {
		Panels []struct {
			Title   string `json:"title"`
			Targets []struct {
				Expr   string `json:"expr"`
				Legend string `json:"legendFormat"`
			} `json:"targets"`
		} `json:"panels"`
	}

	if err := json.Unmarshal(b, &board); err != nil {
		t.Fatal(err)
	}

	for _, p := range board.Panels {
		if len(p.Targets) == 0 {
			t.Errorf("panel %q asks for nothing", p.Title)
		}
		for _, x := range p.Targets {
			expr := strings.NewReplacer("$instance", ".*", "$__rate_interval", "30s").Replace(x.Expr)
			if expr == "" || strings.Contains(expr, "$") {
				t.Errorf("panel %q: %q has a variable that is not known", p.Title, x.Expr)
			}
			out = append(out, query{p.Title, expr, x.Legend})
		}
	}

	return out
}

// prometheus is a running server.
type prometheus struct{ base string }

var errNoSamples = errors.New("no samples")

// until retries check while there are no samples yet.
func (p *prometheus) until(t *testing.T, ctx context.Context, what string, check func() error) {
	t.Helper()
	waits(t, ctx, what, func() error {
		err := check()
		if errors.Is(err, errNoSamples) {
			return err
		}
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
		return nil
	})
}

func (p *prometheus) get(ctx context.Context, path string, data any) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.base+path, nil)
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode == http.StatusServiceUnavailable {
		return fmt.Errorf("%w: %s", errNoSamples, resp.Status) // still starting
	}

	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}

	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %w", resp.Status, err)
	}
	if answer.Status != "success" {
		return errors.New(answer.Error)
	}
	return json.Unmarshal(answer.Data, data)
}

// series is one result of an expression.
type series struct {
	Metric map[string]string
	Value  [2]any // time, and the number as text
}

// values evaluates an expression. An empty result is errNoSamples.
func (p *prometheus) values(ctx context.Context, expr string) ([]series, error) {
	var v struct{ Result []series }
	if err := p.get(ctx, "/api/v1/query?query="+url.QueryEscape(expr), &v); err != nil {
		return nil, err
	}
	if len(v.Result) == 0 {
		return nil, errNoSamples
	}
	return v.Result, nil
}

func (p *prometheus) has(ctx context.Context, expr string) error {
	_, err := p.values(ctx, expr)
	return err
}

var legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)

// shows checks that a panel can draw the query: at least one value is a number, and every series
// has the labels of the legend.
func (p *prometheus) shows(ctx context.Context, x query) error {
	list, err := p.values(ctx, x.expr)
	for metric := range mayBeEmpty {
		if errors.Is(err, errNoSamples) && strings.Contains(x.expr, metric) {
			return nil
		}
	}

	if err != nil {
		return err
	}

	numbers := 0
	for _, s := range list {
		if s.Value[1] != "NaN" {
			numbers++
		}
		for _, m := range legendLabel.FindAllStringSubmatch(x.legend, -1) {
			if s.Metric[m[1]] == "" {
				return fmt.Errorf("the legend %q names what %v does not have", x.legend, s.Metric)
			}
		}
	}

	if numbers == 0 {
		return fmt.Errorf("%w but NaN", errNoSamples)
	}
	return nil
}

// checkRules checks that every rule in the file was evaluated without an error.
func (p *prometheus) checkRules(t *testing.T, ctx context.Context) {
	t.Helper()
	var v struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}

	if err := p.get(ctx, "/api/v1/rules", &v); err != nil {
		t.Fatal(err)
	}

	n := 0
	for _, g := range v.Groups {
		for _, r := range g.Rules {
			if n++; r.Health != "ok" {
				t.Errorf("rule %s is %s: %s", r.Name, r.Health, r.LastError)
			}
		}
	}

	text, err := os.ReadFile(monitoringFile(t, "monitoring/alerts.yml"))
	if err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile(monitoringFile(t, "metrics.md")) // checkScrape compares this page with a running system
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range usedMetric.FindAllString(string(text), -1) {
		if !strings.Contains(string(page), "| `"+m+"` ") {
			t.Errorf("the rules use %s, which there is not", m)
		}
	}

	if want := strings.Count(string(text), "- alert:"); n != want {
		t.Errorf("%d rules are loaded, the file has %d", n, want)
	}
}

// onlyAtTimes are the metrics that a healthy system with a provider and a disk lacks. It also lacks
// those in featureMetric.
var onlyAtTimes = map[string]bool{
	"weir_first_sync_left_bytes":   true,
	"weir_lag_objective_seconds":   true,
	"weir_group_quota_bytes":       true,
	"weir_gateway_silent":          true,
	"weir_gateway_unheard_seconds": true,
	"weir_point_age_seconds":       true,
} // provider role only

// featureMetric matches the metrics that need a bucket, a protected machine, a recovery plan or a
// pair.
var featureMetric = regexp.MustCompile(`^weir_(bucket|machine|plan|drill|pair)_`)

// usedMetric finds the metrics that the rules name.
var usedMetric = regexp.MustCompile(`\bweir_[a-z_]+[a-z]\b`)

var documentedMetric = regexp.MustCompile("(?m)^\\| `(weir_[a-z_]+)` ")

// checkScrape compares the metrics of a running system with docs/metrics.md.
func checkScrape(t *testing.T, ctx context.Context, d *harness.Daemon) {
	t.Helper()
	page, err := os.ReadFile(monitoringFile(t, "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}

	documented := map[string]bool{}
	for _, m := range documentedMetric.FindAllStringSubmatch(string(page), -1) {
		documented[m[1]] = true
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+d.Addresses.Admin+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}

	told := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 2 && f[1] == "TYPE" && strings.HasPrefix(f[2], "weir_") {
			told[f[2]] = true
		}
	}

	for name := range told {
		if !documented[name] {
			t.Errorf("%s is not on the page of metrics", name)
		}
	}

	for name := range documented {
		if !told[name] && !onlyAtTimes[name] && !featureMetric.MatchString(name) {
			t.Errorf("a running system does not report %s", name)
		}
	}
}
