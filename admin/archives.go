package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/metrics"
)

// BackupExporter exports the configuration that a replacement machine needs.
type BackupExporter interface {
	// Backup writes the configuration, including private keys, in the format of weir backup.
	Backup(w io.Writer) error
}

// SupportBundler collects diagnostic data for remote support.
type SupportBundler interface {
	// SupportBundle writes a gzip-compressed tar archive without secrets. metrics is a Prometheus
	// scrape, and events is the stored events as JSON.
	SupportBundle(ctx context.Context, w io.Writer, metrics, events []byte) error
}

func archiveRoutes(b Backend, eventLog *EventLog, status *statusCache) []*route {
	return []*route{
		bytesRoute(calls.TakeBackup, func(_ context.Context, _ calls.None, w http.ResponseWriter) error {
			offerArchive(w, "application/octet-stream", "backup", "tar")
			return b.Keeper.Backup(w)
		}),
		bytesRoute(calls.GetSupportBundle, func(ctx context.Context, _ calls.None, w http.ResponseWriter) error {
			events, err := json.MarshalIndent(api.Filled(eventLog.Since(0)), "", "  ")
			if err != nil {
				return err
			}
			offerArchive(w, "application/gzip", "support", "tar.gz")
			return b.Supporter.SupportBundle(ctx, w, metrics.Text(status.get()), events)
		}),
	}
}

func offerArchive(w http.ResponseWriter, mediaType, name, extension string) {
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="weir-%s-%s.%s"`, name, time.Now().UTC().Format("20060102T150405Z"), extension))
}
