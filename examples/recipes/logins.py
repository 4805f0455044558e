from circlet import Attempt, Circlet


def assign_login(circlet: Circlet, id: str, login: str) -> bool:
    """Gives the user this login and frees their previous one. Returns False if another user has it."""
    users, logins = circlet.atomic("users"), circlet.atomic("logins")

    def assign(tx: Attempt) -> bool:
        owner: str | None = tx.get(logins, login)
        if owner is not None:
            return owner == id
        user = tx.get(users, id) or {}
        if user.get("login") and tx.get(logins, user["login"]) == id:
            tx.delete(logins, user["login"])
        tx.set(logins, login, id).set(users, id, user | {"login": login})
        return True

    return circlet.transact(assign)
