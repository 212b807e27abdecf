"""A program with SQLAlchemy that raises the fence through the guard."""

from sqlalchemy import Engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from lockmgr.guards import raise_postgres_fence


class Base(DeclarativeBase):
    pass


class Note(Base):
    __tablename__ = "notes"
    name: Mapped[str] = mapped_column(primary_key=True)
    body: Mapped[str]


def store_note(engine: Engine, name: str, body: str, token: int) -> None:
    with Session(engine) as session, session.begin():
        raise_postgres_fence(session.connection().connection, name, token)
        session.merge(Note(name=name, body=body))
