"""What a write can expect of its key."""

import re
from enum import Enum
from typing import Any, Final

from ._errors import CircletError
from ._patch import Patched
from ._values import Entry, Revision


class Presence(Enum):
    EXISTS = "exists"
    ABSENT = "absent"


EXISTS: Final = Presence.EXISTS
ABSENT: Final = Presence.ABSENT
Condition = Entry | Patched | Revision | Presence | str
"""A string is an entry's `etag`."""


def condition_of(expected: Condition | None) -> dict[str, Any]:
    """Returns the condition as JSON fields. None is no condition."""
    if expected is None:
        return {}
    if isinstance(expected, Presence):
        return {"ifMatch": "*"} if expected is EXISTS else {"ifNoneMatch": "*"}
    if isinstance(expected, Revision):
        return {"ifRevision": str(expected)}
    etag = expected.etag if isinstance(expected, Entry | Patched) else expected
    # A form's "*" or list of tags would pass for any version.
    if not (isinstance(etag, str) and re.fullmatch('"[!#-~]+"', etag)):
        raise CircletError(
            "invalid_parameter",
            "Pass an entry, its `etag` with the quotes, a Revision, EXISTS or ABSENT, not a value.",
        )
    return {"ifMatch": etag}
