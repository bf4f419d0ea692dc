package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Users and API tokens. Admins manage all of them, and every user can change their own password.
var (
	GetMe = declare[None, api.Me]("getMe", "GET /me", Spec{
		Summary: "Who the caller is",
	})

	ChangePassword = declare[With[api.PasswordChange], None]("changePassword", "POST /me/password", Spec{
		Summary: "Replace the caller's own password; their other sessions end",
		Role:    Viewer,
	})

	ListUsers = declare[None, api.UserList]("listUsers", "GET /users", Spec{
		Summary: "Users",
		Role:    Admin,
	})

	CreateUser = declare[With[api.UserCreate], api.User]("createUser", "POST /users", Spec{
		Summary: "Add a user",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	CreateSetupLink = declare[None, api.SetupLink]("createSetupLink", "POST /setup-link", Spec{
		Summary: "Create a link with which the first user can be created in a browser",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	GetUser = declare[OfUser, api.User]("getUser", "GET /users/{user}", Spec{
		Summary: "One user",
		Role:    Admin,
	})

	ChangeUser = declare[ChangeUserIn, api.User]("changeUser", "PATCH /users/{user}", Spec{
		Summary: "Change a user's role or password; a new password ends the user's sessions",
		Role:    Admin,
		State:   whole(GetUser),
	})

	DeleteUser = declare[OfUser, None]("deleteUser", "DELETE /users/{user}", Spec{
		Summary: "Remove a user; their sessions end",
		Role:    Admin,
		State:   whole(GetUser),
	})

	ListTokens = declare[None, api.TokenList]("listTokens", "GET /tokens", Spec{
		Summary: "API tokens, without their secrets",
		Role:    Admin,
	})

	CreateToken = declare[With[api.TokenCreate], api.TokenCreated]("createToken", "POST /tokens", Spec{
		Summary: "Create an API token; its secret is shown only in this response",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	DeleteToken = declare[OfToken, None]("deleteToken", "DELETE /tokens/{token}", Spec{
		Summary: "Revoke a token, by ID or name, at once",
		Role:    Admin,
		State:   tokenState,
	})
)

var tokenState = listed(ListTokens, "token", func(l api.TokenList, name string) any {
	for _, x := range l.Items {
		if x.ID == name || x.Name == name {
			return fields{"id": x.ID, "name": x.Name, "role": x.Role, "by": x.By, "expires": x.Expires}
		}
	}
	return nil
})

// OfUser names a user.
type OfUser struct {
	User string `path:"user"`
}

// ChangeUserIn is the input of ChangeUser.
type ChangeUserIn struct {
	User string `path:"user"`
	Body api.UserChange
}
