package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Alerts.
var (
	ListAlerts = declare[None, api.Alerts]("listAlerts", "GET /alerts", Spec{
		Summary: "The firing alerts, the alert rules and the receivers",
	})

	TestAlerts = declare[None, api.AlertTest]("testAlerts", "POST /alerts/test", Spec{
		Summary: "Send a test message to each receiver of alerts",
	})

	AddAlertReceiver = declare[With[api.ReceiverCreate], api.AlertReceiver]("addAlertReceiver", "POST /alerts/receivers", Spec{
		Summary: "Send a test message to a webhook or mail server, and add it as a receiver of alerts if the message is accepted",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	RemoveAlertReceiver = declare[OfReceiver, None]("removeAlertReceiver", "DELETE /alerts/receivers/{receiver}", Spec{
		Summary: "Remove a receiver of alerts that was added through the API",
		Role:    Admin,
		State:   noState,
	})

	SilenceAlerts = declare[With[api.SilenceCreate], api.Silence]("silenceAlerts", "POST /alerts/silences", Spec{
		Summary: "Pause the notifications of some alerts",
		Status:  http.StatusCreated,
	})

	EndSilence = declare[OfSilence, None]("endSilence", "DELETE /alerts/silences/{silence}", Spec{
		Summary: "End a silence",
		State:   noState,
	})
)

// OfReceiver names a receiver of alerts by its ID.
type OfReceiver struct {
	Receiver string `path:"receiver"`
}

// OfSilence names a silence.
type OfSilence struct {
	Silence string `path:"silence"`
}
