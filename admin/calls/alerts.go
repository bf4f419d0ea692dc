package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Alerts.
var (
	ListAlerts = declare[None, api.Alerts]("listAlerts", "GET /alerts", Spec{
		Summary: "What is wrong, what is watched and who is told"})

	TestAlerts = declare[None, api.AlertTest]("testAlerts", "POST /alerts/test", Spec{
		Summary: "Send a test message to each receiver of alerts"})

	SilenceAlerts = declare[With[api.SilenceCreate], api.Silence]("silenceAlerts", "POST /alerts/silences", Spec{
		Summary: "Tell nobody of some alerts for a while", Status: http.StatusCreated})

	EndSilence = declare[OfSilence, None]("endSilence", "DELETE /alerts/silences/{silence}", Spec{
		Summary: "Tell of alerts again", State: noState})
)

// OfSilence names a silence.
type OfSilence struct {
	Silence string `path:"silence"`
}
