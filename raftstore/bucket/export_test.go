package bucket

// NewCredentials returns static credentials. session may be "".
func NewCredentials(access, secret, session string) Credentials {
	return Credentials{access: access, secret: secret, session: session}
}
