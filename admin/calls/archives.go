package calls

// Archives of the configuration, and for who helps from afar.
var (
	// A POST, though nothing changes: who took the private keys stands in the audit log.
	TakeBackup = declare[None, Bytes]("takeBackup", "POST /backup", Spec{
		Summary: "The configuration as a tar archive, private keys and secrets among it", Role: Admin})

	GetSupportBundle = declare[None, Bytes]("getSupportBundle", "GET /support-bundle", Spec{
		Summary: "State, configuration, events, metrics and goroutines as a tar archive (application/gzip), without secrets",
		Role:    Admin})
)
