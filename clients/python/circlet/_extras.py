"""Lets a result gain attributes without changing what `vars`, `asdict`, `repr` and `==` make of it."""

from dataclasses import InitVar
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, TypeVar

if TYPE_CHECKING:
    T = TypeVar("T")
    Extra = Annotated[T, "no field"]
else:
    # The constructor and `dataclasses.replace` know an InitVar, but it is no field.
    Extra = InitVar


class WithExtras:
    """The base of a frozen dataclass that ends with keyword-only `name: Extra[Type] = extra()`."""

    __slots__ = ("_extras",)
    _extras: dict[str, Any]
    _names: ClassVar[tuple[str, ...]] = ()

    if not TYPE_CHECKING:  # Type checkers take the extras for fields.

        def __post_init__(self, *values: object) -> None:
            object.__setattr__(self, "_extras", dict(zip(self._names, values, strict=False)))

    def __getstate__(self) -> dict[str, Any]:
        """One flat dict, so that every release can load the pickles of every other."""
        return vars(self) | {name: getattr(self, name) for name in self._names}

    def __setstate__(self, state: dict[str, Any]) -> None:
        object.__setattr__(self, "_extras", {name: state.get(name) for name in self._names})
        vars(self).update({name: value for name, value in state.items() if name not in self._extras})


class _Attribute:
    def __set_name__(self, owner: type[WithExtras], name: str) -> None:
        self._name = name
        owner._names += (name,)

    def __get__(self, result: WithExtras | None, _owner: type) -> Any:
        """On the class, it returns the default."""
        return None if result is None else getattr(result, "_extras", {}).get(self._name)


def extra() -> Any:
    """Declares an attribute whose default is None."""
    return _Attribute()
