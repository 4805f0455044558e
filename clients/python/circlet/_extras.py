"""Lets a result gain attributes without changing what `vars`, `asdict`, `repr` and `==` make of it."""

from collections.abc import Callable
from dataclasses import InitVar
from functools import wraps
from inspect import signature
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, TypeVar, cast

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
            if values:
                _store(self, values)

    def __init_subclass__(cls, **options: Any) -> None:
        """Adapts the `__post_init__` of a subclass or its mixin, unless a base has done so."""
        super().__init_subclass__(**options)
        owners = [base for base in cls.__mro__ if base is not WithExtras and "__post_init__" in vars(base)]
        if owners and (owners[0] is cls or not issubclass(owners[0], WithExtras)):
            cast(Any, cls).__post_init__ = _taking_extras(vars(owners[0])["__post_init__"])

    def __getstate__(self) -> dict[str, Any]:
        """One flat dict, so that every release can load the pickles of every other."""
        return vars(self) | {name: getattr(self, name) for name in self._names}

    def __setstate__(self, state: dict[str, Any]) -> None:
        object.__setattr__(self, "_extras", {name: state.get(name) for name in self._names})
        vars(self).update({name: value for name, value in state.items() if name not in self._extras})


def _store(result: WithExtras, values: tuple[object, ...]) -> None:
    object.__setattr__(result, "_extras", dict(zip(result._names, values, strict=False)))


def _taking_extras(post_init: Callable[..., None]) -> Callable[..., None]:
    """The constructor passes the extras first. `post_init` gets them only if it has parameters for them."""
    parameters = signature(post_init)

    @wraps(post_init)
    def adapted(self: WithExtras, *values: object, **named: object) -> None:
        if not hasattr(self, "_extras"):  # A call through `super()` may lack them.
            _store(self, values)
        try:
            parameters.bind(self, *values, **named)
        except TypeError:
            values = values[len(self._names) :]
        post_init(self, *values, **named)

    return adapted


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
