package shop;

import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

@Service
class Audit {
  private final JdbcTemplate database;

  Audit(JdbcTemplate database) {
    this.database = database;
  }

  @Transactional(propagation = Propagation.REQUIRES_NEW)
  public void record(long id) {
    database.update("INSERT INTO audit VALUES (?)", id);
  }
}
