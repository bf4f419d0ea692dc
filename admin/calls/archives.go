package calls

// Configuration backups and support bundles.
var (
	// This is a POST although it changes nothing, so that the audit log records who downloaded the
	// private keys.
	TakeBackup = declare[None, Bytes]("takeBackup", "POST /backup", Spec{
		Summary: "Download the configuration as a tar archive, including private keys and secrets",
		Role:    Admin,
	})

	GetSupportBundle = declare[None, Bytes]("getSupportBundle", "GET /support-bundle", Spec{
		Summary: "State, configuration, events, metrics and goroutines as a tar archive (application/gzip), without secrets",
		Role:    Admin,
	})
)
