"""The source code of the applications in the corpus: one small web service in each language, which gains a handler with each build."""

from string import Template

RESOURCES = ["orders", "customers", "invoices", "products", "shipments", "refunds", "coupons", "reviews", "carts", "warehouses"]
HANDLERS_BEFORE_FIRST_BUILD = 3


def for_each_resource(template: str, build: int) -> str:
    """Repeats the template for the resources of a build. They are sorted, so that new code lands between old code."""
    names = sorted(RESOURCES[: HANDLERS_BEFORE_FIRST_BUILD + build])
    return "".join(Template(template).safe_substitute(name=name, Name=name.title(), limit=10 * len(name)) for name in names)


def python(build: int, is_flask: bool) -> str:
    handler = """
@app.get("/$name")
def list_$name(limit: int = $limit):
    with engine.connect() as connection:
        return connection.execute(sqlalchemy.text("select * from $name limit :limit"), {"limit": limit}).mappings().all()
"""
    head = f"""import os
import {"flask" if is_flask else "fastapi"}
import sqlalchemy

app = {"flask.Flask(__name__)" if is_flask else "fastapi.FastAPI()"}
engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"])
"""
    return head + for_each_resource(handler, build)


def node(build: int, is_express: bool) -> str:
    handler = """
  routes.get("/$name", async (request, response) => {
    response.json((await pool.query("select * from $name limit $1", [request.query.limit ?? $limit])).rows);
  });
"""
    create = 'Promise.resolve(require("express")())' if is_express else 'require("@nestjs/core").NestFactory.create(class Shop {})'
    return f"""const pool = new (require("pg").Pool)();

{create}.then((app) => {{
  const routes = {"app" if is_express else "app.getHttpAdapter()"};
{for_each_resource(handler, build)}
  return app.listen(8080);
}});
"""


def java(build: int) -> str:
    handler = """
    @GetMapping("/$name")
    Object list$Name(@RequestParam(defaultValue = "$limit") int limit) {
        return database.queryForList("select * from $name limit ?", limit);
    }
"""
    return f"""package shop;

import org.springframework.web.bind.annotation.*;

@org.springframework.boot.autoconfigure.SpringBootApplication
@RestController
public class Shop {{
    @org.springframework.beans.factory.annotation.Autowired
    org.springframework.jdbc.core.JdbcTemplate database;
{for_each_resource(handler, build)}
    public static void main(String[] arguments) {{
        org.springframework.boot.SpringApplication.run(Shop.class, arguments);
    }}
}}
"""


def pom(spring_boot: str, versions: dict[str, str]) -> str:
    starters = [("org.springframework.boot", f"spring-boot-starter-{name}") for name in ("web", "data-jpa", "actuator", "validation")]
    managed = [*starters, ("org.springframework.kafka", "spring-kafka"), ("org.postgresql", "postgresql")]
    dependencies = "".join(f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId></dependency>" for group, name in managed)
    properties = "".join(f"<{name}.version>{version}</{name}.version>" for name, version in versions.items())
    return f"""<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId><version>{spring_boot}</version>
  </parent>
  <groupId>shop</groupId><artifactId>shop</artifactId><version>1</version>
  <properties>{properties}</properties>
  <dependencies>
    {dependencies}
    <dependency><groupId>com.google.guava</groupId><artifactId>guava</artifactId><version>${{guava.version}}</version></dependency>
  </dependencies>
  <build>
    <finalName>shop</finalName>
    <plugins><plugin><groupId>org.springframework.boot</groupId><artifactId>spring-boot-maven-plugin</artifactId></plugin></plugins>
  </build>
</project>
"""


def go(build: int) -> str:
    handler = """
type $Name struct {
	ID    int64  `json:"id"`
	Title string `json:"${name}_title"`
}

func list$Name(w http.ResponseWriter, r *http.Request) {
	rows, _ := pool.Query(r.Context(), "select id, title from $name limit $limit")
	found, err := pgx.CollectRows(rows, pgx.RowToStructByName[$Name])
	if err != nil {
		slog.Error("could not list $name", "error", err)
		http.Error(w, "could not list $name", http.StatusInternalServerError)
		return
	}
	json.NewEncoder(w).Encode(found)
}
"""
    routes = for_each_resource('\trouter.Get("/$name", list$Name)\n', build)
    return f"""package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

var pool, _ = pgxpool.New(context.Background(), "")
{for_each_resource(handler, build)}
func main() {{
	router := chi.NewRouter()
	router.Handle("/metrics", promhttp.Handler())
{routes}	http.ListenAndServe(":8080", router)
}}
"""


def cargo_manifest(versions: dict[str, str]) -> str:
    return f"""[package]
name = "shop"
version = "1.0.0"
edition = "2021"

[workspace]

[dependencies]
axum = {{ version = "={versions["axum"]}", default-features = false, features = ["http1", "json", "tokio"] }}
serde_json = "={versions["serde_json"]}"
tokio = {{ version = "={versions["tokio"]}", features = ["net", "rt-multi-thread"] }}
"""


def rust(build: int) -> str:
    handler = """
async fn put_$name(Path(id): Path<u64>, Json(body): Json<Value>) -> Result<Json<Value>, (StatusCode, String)> {
    match body["title"].as_str() {
        Some(title) if title.len() <= $limit => Ok(Json(json!({ "$name": [{ "id": id, "title": title.trim() }] }))),
        _ => Err((StatusCode::BAD_REQUEST, format!("{id} of the $name needs a short title"))),
    }
}
"""
    routes = for_each_resource('.route("/$name/{id}", put(put_$name))', build)
    return f"""use axum::{{extract::Path, http::StatusCode, routing::put, Json, Router}};
use serde_json::{{json, Value}};
{for_each_resource(handler, build)}
fn main() -> std::io::Result<()> {{
    let router = Router::new(){routes};
    tokio::runtime::Runtime::new()?.block_on(async {{ axum::serve(tokio::net::TcpListener::bind("[::]:8080").await?, router).await }})
}}
"""
