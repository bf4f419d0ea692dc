package api

import "time"

// User is an account with a password.
type User struct {
	Name            string    `json:"name"`
	Role            string    `json:"role" enum:"viewer,operator,admin"`
	Created         time.Time `json:"created"`
	PasswordChanged time.Time `json:"password_changed"`
}

// UserList is a list of users.
type UserList struct {
	Items []User `json:"items"`
}

// UserCreate is the request to create a user.
type UserCreate struct {
	Name     string `json:"name" doc:"1 to 64 characters of a-z, 0-9, dot, dash, underscore, @; begins with a letter or digit"`
	Role     string `json:"role" enum:"viewer,operator,admin"`
	Password string `json:"password" doc:"10 characters or more"`
}

// UserChange changes a user. Absent fields are left unchanged.
type UserChange struct {
	Role     string `json:"role,omitempty" enum:"viewer,operator,admin"`
	Password string `json:"password,omitempty" doc:"10 characters or more; all sessions of the user end"`
}

// PasswordChange replaces the caller's own password.
type PasswordChange struct {
	Old string `json:"old"`
	New string `json:"new" doc:"10 characters or more"`
}

// Token is an API token, without its secret.
type Token struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Role     string    `json:"role" enum:"viewer,operator,admin,protector"`
	Machine  string    `json:"machine,omitempty" doc:"the only machine for which a protector's token is valid"`
	By       string    `json:"by" doc:"who made it"`
	Created  time.Time `json:"created"`
	Expires  time.Time `json:"expires,omitzero"`
	LastUsed time.Time `json:"last_used,omitzero" doc:"since the process started"`
}

// TokenList is a list of API tokens.
type TokenList struct {
	Items []Token `json:"items"`
}

// TokenCreate is the request to create an API token.
type TokenCreate struct {
	Name string `json:"name" doc:"1 to 64 printable characters"`
	Role string `json:"role" enum:"viewer,operator,admin"`
	Days int    `json:"days,omitempty" doc:"days for which the token is valid; 0: until it is revoked"`
}

// TokenCreated is a new token with its secret, which is never shown again.
type TokenCreated struct {
	Token  Token  `json:"token"`
	Secret string `json:"secret" doc:"send it as Authorization: Bearer SECRET"`
}

// Me identifies the caller.
type Me struct {
	Name string `json:"name"`
	Role string `json:"role" enum:"viewer,operator,admin"`
	Via  string `json:"via" doc:"how the caller authenticated" enum:"local,token,session"`
}

// SetupLink lets its holder create the first user, who is an admin.
type SetupLink struct {
	URL     string    `json:"url_with_token" doc:"opens the form; it replaces any earlier link"`
	Expires time.Time `json:"expires"`
}
