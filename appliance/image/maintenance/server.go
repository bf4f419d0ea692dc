package maintenance

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
)

// bodyBytesMax limits the bodies other than an update file.
const bodyBytesMax = 1 << 20

// Service maintains an appliance. Set the exported fields before Serve.
type Service struct {
	Machine *firstboot.Machine
	Boot    *slots.Boot
	Log     func(ctx context.Context, lines int) ([]byte, error) // returns the latest entries of the journal, the newest first

	background sync.WaitGroup
	mu         struct {
		sync.Mutex
		busy   string            // the title of the change in progress, or ""
		latest *api.SystemChange // replaced, never modified
	}
}

// Serve answers the calls on l until ctx is done. It then waits for the change in progress.
func (s *Service) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: time.Minute}
	defer s.background.Wait()

	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()

	select {
	case err := <-ended:
		return errors.Join(err, server.Shutdown(ctx))
	case <-ctx.Done():
		err := server.Shutdown(context.WithoutCancel(ctx))
		<-ended
		return err
	}
}

func (s *Service) handler() http.Handler {
	mux := http.NewServeMux()
	handleJSON(mux, calls.GetSystem, s.state)
	handleJSON(mux, calls.GrowDataDisk, s.grow)
	handleJSON(mux, calls.GetSystemNetwork, s.network)
	handleJSON(mux, calls.SetSystemNetwork, s.setNetwork)
	handleJSON(mux, calls.GetTimeServers, s.timeServers)
	handleJSON(mux, calls.SetTimeServers, s.setTimeServers)
	handleJSON(mux, calls.SetSystemClock, s.setClock)
	handleJSON(mux, calls.GetServiceSettings, s.settings)
	handleJSON(mux, calls.SetServiceSettings, s.setSettings)
	handleJSON(mux, calls.InstallUpdate, s.installUpdate)
	handleJSON(mux, calls.RollBackSystem, s.rollBack)
	handleJSON(mux, calls.RestartSystem, s.restart)
	handleJSON(mux, calls.RecoverSystem, s.recoverNode)
	handle(mux, calls.GetSystemLog, func(ctx context.Context, in calls.GetSystemLogIn) ([]byte, error) { return s.Log(ctx, in.Lines) })
	return mux
}

func handleJSON[In, Out any](mux *http.ServeMux, call calls.Call[In, Out], serve func(context.Context, In) (Out, error)) {
	handle(mux, call, func(ctx context.Context, in In) ([]byte, error) {
		out, err := serve(ctx, in)
		if err != nil {
			return nil, err
		}
		return json.Marshal(out)
	})
}

func handle[In, Out any](mux *http.ServeMux, call calls.Call[In, Out], serve func(context.Context, In) ([]byte, error)) {
	answer := func(r *http.Request) (_ []byte, err error) {
		request := calls.Request{
			Path:   map[string]string{"service": r.PathValue("service")},
			Query:  r.URL.Query(),
			Stream: r.Body,
		}

		if !call.Streamed {
			request.Body, err = io.ReadAll(io.LimitReader(r.Body, bodyBytesMax))
			if err != nil {
				return nil, err
			}
		}

		in, err := call.Decode(request)
		if err != nil {
			return nil, err
		}
		return serve(context.WithoutCancel(r.Context()), in.(In)) // a caller who leaves must not kill mount or resize2fs
	}

	mux.HandleFunc(call.Method+" "+calls.Root+call.Path, func(w http.ResponseWriter, r *http.Request) {
		response, err := answer(r)
		_, _ = io.CopyN(io.Discard, r.Body, api.UpdateBytesMax) // a browser reads no response before it has sent everything
		if err != nil {
			problem := api.ProblemOf(err)
			w.Header().Set("Content-Type", api.ProblemMediaType)
			w.WriteHeader(problem.Status)
			_ = json.NewEncoder(w).Encode(problem) // the caller may have disconnected
			return
		}
		_, _ = w.Write(response)
	})
}
