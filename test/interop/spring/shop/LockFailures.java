package shop;

import lockmgr.LockException;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.RestControllerAdvice;

@RestControllerAdvice
class LockFailures {
  @ExceptionHandler
  ProblemDetail handle(LockException failure) {
    return switch (failure.code()) {
      case WAIT_TIMEOUT, UNREACHABLE, NO_QUORUM, OVERLOADED, QUOTA_EXCEEDED ->
          ProblemDetail.forStatusAndDetail(HttpStatus.SERVICE_UNAVAILABLE, failure.code().name());
      default -> throw failure;
    };
  }
}
