from circlet import Circlet


class Logins:
    """Gives each login to at most one user, without a transaction over two keys."""

    def __init__(self, circlet: Circlet) -> None:
        # A user's `login` is theirs. Another user can still cancel the one that is only `wanted`.
        self._users = circlet.atomic("users")
        # Maps a login to the only user who may have it. That user's record says whether they do.
        self._claims = circlet.atomic("logins")

    def find(self, login: str) -> str | None:
        """Returns the id of the user who has this login."""
        id: str | None = self._claims.get(login)
        return id if id and self._users.get(id, {}).get("login") == login else None

    def assign(self, id: str, login: str) -> bool:
        """Gives the user this login and frees their previous one. Returns False if another user has it."""
        # A conditional write fails only if another call has written meanwhile. This call then starts again.
        while True:
            claim = self._claims.get_entry(login)
            claimant = self._users.get_entry(claim.value) if claim else None
            if claim and claimant:
                if claimant.value.get("login") == login:
                    return bool(claim.value == id)
                # The claimant has crashed or is slow. This write makes its last step fail.
                if claimant.value.get("wanted") == login:
                    cancelled = claimant.value | {"wanted": None}
                    if not self._users.put_if(claim.value, claimant, cancelled):
                        continue

            user = self._users.get_entry(id)
            fields = user.value if user else {}
            announced = self._users.put_if(id, user, fields | {"wanted": login})
            if (
                announced
                and self._claims.put_if(login, claim, id)
                and self._users.put_if(id, announced, fields | {"login": login, "wanted": None})
            ):
                return True
